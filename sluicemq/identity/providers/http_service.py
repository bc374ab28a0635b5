"""Authenticates clients by posting their CONNECT details as JSON to an HTTP service.

TLS is verified, concurrency is bounded, and the timeout includes queueing. If the service hangs, clients are rejected
or passed to the next provider; nothing else is blocked.
"""

import asyncio
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from sluicemq.configuration.sections.authentication import DEFAULT_BODY
from sluicemq.identity.answers import NO_RULES, Answer, Failure, Rules, Skipped, Success
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.providers.bounded_http import BoundedHttp, HttpServiceError
from sluicemq.identity.providers.certificate_names import CertificateError, names_along
from sluicemq.identity.providers.placeholders import check_template, fill, placeholders_in
from sluicemq.identity.providers.statements import (
    stated_all_tenants,
    stated_client_type,
    stated_end,
    stated_mount_point,
    stated_rules,
    stated_subject,
    tried_mount_point,
)
from sluicemq.identity.waiting import outside_wait

PLACEHOLDERS = ("clientid", "username", "password", "address", "cert_common_name")
"""The `${…}` names allowed in the body's strings."""
_CERTIFICATE = "cert_common_name"


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceCall:
    """Settings for calling the service."""

    url: str
    body: Mapping[str, Any] = field(default_factory=lambda: DEFAULT_BODY)
    """The JSON body template. A string whose placeholder has no value, such as a missing user name, becomes null."""
    timeout: float = 5.0
    """Seconds per request, including queueing."""
    concurrency: int = 50
    """Maximum concurrent requests."""
    error_is_skip: bool = False
    """On a service error, try the next provider instead of rejecting the client."""
    rules: Rules = NO_RULES
    """Used if the response has no rules; unrestricted by default."""


class HttpProvider:
    """Delegates authentication to an HTTP service."""

    name = "http"

    def __init__(self, http: BoundedHttp, call: ServiceCall) -> None:
        """Takes ownership of `http`."""
        self._http = http
        self._call = call
        self._slots = asyncio.Semaphore(call.concurrency)
        self._used = _placeholders_of(call.body)

    async def authenticate(self, attempt: ConnectAttempt) -> Answer:
        """Call the service and return its decision."""
        try:
            values = self._values(attempt)
        except CertificateError, UnicodeDecodeError:
            return Skipped("the password or certificate name cannot be sent to the service as text")
        body = json.dumps(_filled(self._call.body, values)).encode()
        try:
            async with asyncio.timeout(self._call.timeout), self._slots:
                with outside_wait():
                    answer = await self._http.post_json(self._call.url, body)
            if answer.status != 200:
                raise HttpServiceError(f"unexpected HTTP status {answer.status}")
            return self._parse_response(answer.body, attempt)
        except TimeoutError:
            return self._service_error("the request timed out")
        except HttpServiceError as error:
            return self._service_error(str(error))

    def _service_error(self, why: str) -> Answer:
        reason = f"the authentication service failed: {why}"
        return (Skipped if self._call.error_is_skip else Failure)(reason, is_temporary=True)

    def _values(self, attempt: ConnectAttempt) -> Mapping[str, str | None]:
        password = attempt.password
        return {
            "clientid": attempt.client_id,
            "username": attempt.username,
            # A binary password is an error only if the template uses it.
            "password": password.decode() if password is not None and "password" in self._used else None,
            "address": attempt.address,
            _CERTIFICATE: (
                names_along(attempt.certificates).own
                if attempt.certificates and _CERTIFICATE in self._used
                else None
            ),
        }

    def _parse_response(self, body: bytes, attempt: ConnectAttempt) -> Answer:
        document = _object_in(body)
        match document.get("result"):
            case "allow":
                return self._success(document, attempt)
            case "deny":
                return Failure(
                    "denied by the service", mount_point=tried_mount_point(document, "mount_point")
                )
            case "ignore":
                return Skipped("ignored by the service")
            case _:
                raise HttpServiceError("invalid response: 'result' is not allow, deny or ignore")

    def _success(self, document: Mapping[str, Any], attempt: ConnectAttempt) -> Success:
        rules = document.get("rules", {})
        if not isinstance(rules, dict):
            raise HttpServiceError("invalid response: 'rules' is not an object")
        verified_name = attempt.username if "username" in self._used else None
        try:
            mount_point = stated_mount_point(document, "mount_point")
            return Success(
                stated_client_type(document, "client_type"),
                stated_rules(rules, "publish", "subscribe", self._call.rules),
                "http",
                username=None if "username" in self._used else "",  # unverified unless it was sent
                expires_at=stated_end(document, "expires_at"),
                subject=stated_subject(document, "subject") or verified_name or "",
                mount_point=mount_point,
                all_tenants=stated_all_tenants(document, "all_tenants", mount_point),
            )
        except InvalidError as error:
            raise HttpServiceError(f"invalid response: {error}") from None

    async def close(self) -> None:
        """Close the connections to the service."""
        await self._http.close()


def check_body(body: Any) -> None:
    """Raise ValueError unless the body is a JSON object with only known placeholders."""
    if not isinstance(body, dict):
        raise ValueError("the body must be a JSON object")
    for text in _texts(body):
        check_template(text, PLACEHOLDERS)


def _texts(body: Any) -> list[str]:
    if isinstance(body, str):
        return [body]
    if isinstance(body, Mapping):
        return _texts(list(body.values()))
    if isinstance(body, list):
        return [text for part in body for text in _texts(part)]
    return []


def _placeholders_of(body: Any) -> frozenset[str]:
    return frozenset(name for text in _texts(body) for name in placeholders_in(text))


def _filled(body: Any, values: Mapping[str, str | None]) -> Any:
    if isinstance(body, str):
        return fill(body, values)
    if isinstance(body, Mapping):
        return {key: _filled(part, values) for key, part in body.items()}
    return [_filled(part, values) for part in body] if isinstance(body, list) else body


def _object_in(body: bytes) -> Mapping[str, Any]:
    try:
        document = json.loads(body)
    except ValueError, RecursionError:
        raise HttpServiceError("the response is not JSON") from None
    if not isinstance(document, dict):
        raise HttpServiceError("the response is not a JSON object")
    return document
