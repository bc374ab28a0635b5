"""Authenticates clients by a JSON Web Token in the password field; its claims carry their permissions.

A password that is not a JWT goes to the next provider; an invalid JWT rejects the client.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from sluicemq.identity.answers import NO_RULES, Answer, Failure, Rules, Skipped, Success
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.providers.placeholders import fill, placeholders_in
from sluicemq.identity.providers.remote_keys import KeysUnavailableError
from sluicemq.identity.providers.signing_keys import SigningKeys
from sluicemq.identity.providers.statements import (
    stated_all_tenants,
    stated_client_type,
    stated_end,
    stated_mount_point,
    stated_rules,
    tried_mount_point,
)
from sluicemq.identity.providers.token_verifier import (
    MAX_TOKEN_BYTES,
    RegisteredClaims,
    header_of,
    unverified_claims,
    verified_claims,
)

_SHOWN_SUB = 100  # characters, in logs and lists


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenRequirements(RegisteredClaims):
    """The required claims, and the names of those that carry permissions."""

    claims: Mapping[str, str] = field(default_factory=dict)
    """Required claims and their values, which may contain `${username}` or `${clientid}`."""
    client_type_claim: str = "client_type"
    """The claim that holds DEVICE (the default) or APPLICATION."""
    publish_claim: str = "publish"
    """The claim that lists the publish rules."""
    subscribe_claim: str = "subscribe"
    """The claim that lists the subscribe rules."""
    rules: Rules = NO_RULES
    """Used if the token lacks those claims; unrestricted by default."""
    mount_point_claim: str = "mount_point"
    all_tenants_claim: str = "all_tenants"


class JwtProvider:
    """Authenticates clients by the JWT in their password."""

    name = "jwt"

    def __init__(self, keys: SigningKeys, requirements: TokenRequirements) -> None:
        """Takes ownership of `keys`."""
        self._keys = keys
        self._requirements = requirements

    async def authenticate(self, attempt: ConnectAttempt) -> Answer:
        """Accept a valid token, reject an invalid one, and skip any other password."""
        token = attempt.password
        if not token:
            return Skipped("the client has no password")
        if len(token) > MAX_TOKEN_BYTES:
            return Skipped(f"the password exceeds the token size limit of {MAX_TOKEN_BYTES} bytes")
        header = header_of(token)
        if header is None:
            return Skipped("the password is not a JSON Web Token")
        try:
            claims = await verified_claims(token, header, self._keys, self._requirements)
            self._check_claims(claims, attempt)
            return self._success(claims, attempt)
        except KeysUnavailableError as error:
            return self._failure(token, str(error), is_temporary=True)
        except InvalidError as error:
            return self._failure(token, f"invalid token: {error}", is_temporary=False)

    def _failure(self, token: bytes, reason: str, *, is_temporary: bool) -> Failure:
        mount_point = tried_mount_point(unverified_claims(token), self._requirements.mount_point_claim)
        return Failure(reason, is_temporary, mount_point)

    def _check_claims(self, claims: Mapping[str, Any], attempt: ConnectAttempt) -> None:
        for name, template in self._requirements.claims.items():
            wanted = fill(template, _names_of(attempt))
            claim = claims.get(name)
            values = claim if isinstance(claim, list) else [claim]
            if not wanted or wanted not in values:
                raise InvalidError(f"claim {name!r} does not match {template} for this client")

    def _success(self, claims: Mapping[str, Any], attempt: ConnectAttempt) -> Success:
        requirements = self._requirements
        # The user name is unverified unless a claim was checked against it.
        username = attempt.username if self._proves_username() else ""
        who, subject = _login_of(claims.get("sub"), username or "")
        end = stated_end(claims, "exp")
        mount_point = stated_mount_point(claims, requirements.mount_point_claim)
        return Success(
            stated_client_type(claims, requirements.client_type_claim),
            stated_rules(
                claims, requirements.publish_claim, requirements.subscribe_claim, requirements.rules
            ),
            who,
            username=username,
            subject=subject,
            expires_at=None if end is None else end + requirements.leeway,
            mount_point=mount_point,
            all_tenants=stated_all_tenants(claims, requirements.all_tenants_claim, mount_point),
        )

    def _proves_username(self) -> bool:
        return any("username" in placeholders_in(template) for template in self._requirements.claims.values())

    async def close(self) -> None:
        """Close the key source."""
        await self._keys.close()


def _login_of(sub: object, verified_name: str) -> tuple[str, str]:
    """`Success.who`, and `Success.subject` if that alone does not tell this token's holder from others."""
    if not isinstance(sub, str):
        return "jwt", verified_name
    if not sub.isprintable():
        return "jwt", ascii(sub)
    return f"jwt:{sub[:_SHOWN_SUB]}", sub if len(sub) >= _SHOWN_SUB else ""


def _names_of(attempt: ConnectAttempt) -> Mapping[str, str | None]:
    # A token cannot have been issued for an id that the gateway assigned.
    return {
        "username": attempt.username,
        "clientid": None if attempt.is_id_assigned else attempt.client_id,
    }
