"""Request authentication: session cookie, bearer token or single sign-on, CSRF check and roles."""

import hashlib
import hmac
import logging
import time
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus
from typing import Annotated

from fastapi import Depends, Request
from starlette.concurrency import run_in_threadpool
from starlette.requests import HTTPConnection

from admin.api.problems import ProblemError
from admin.api.services import Services
from admin.clients.administered import AdministeredClients
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.logins import Login
from sluicemq.identity.providers.remote_keys import KeysUnavailableError
from sluicemq.identity.roles import UserRole
from sluicemq.identity.single_sign_on import NoRoleError, SingleSignOn
from sluicemq.telemetry.log_throttle import LogThrottle

log = logging.getLogger(__name__)

COOKIE = "sluicemq_session"
CSRF_HEADER = "X-CSRF-Token"
"""Required with the cookie on unsafe methods: a cross-site request can carry the cookie but not this header."""

_SAFE = ("GET", "HEAD", "OPTIONS")
_rejections_log = LogThrottle(10.0)


@dataclass(frozen=True)
class Caller:
    """The authenticated sender of a request."""

    login: Login
    token: str
    is_browser: bool = False
    """Whether its token was added without its doing, so that another site could have caused the request."""
    is_single_sign_on: bool = False

    @property
    def user(self) -> str:
        """The user's name."""
        return self.login.user


def csrf_token(token: str) -> str:
    """Derive a CSRF token that does not reveal the session token."""
    return hashlib.sha256(b"csrf " + token.encode()).hexdigest()


def app_services(request: Request) -> Services:
    """Return the application's services."""
    found: Services = request.app.state.services
    return found


AppServices = Annotated[Services, Depends(app_services)]


async def identify(connection: HTTPConnection) -> Caller | None:
    """The sender of a request; None if it has no token. One of this server's goes before that of a proxy.

    Raises:
        ProblemError: The proxy's token is not accepted.
        DatabaseUnavailableError: The identity database does not answer.
    """
    services: Services = connection.app.state.services
    scheme, _, bearer = connection.headers.get("Authorization", "").partition(" ")
    # This server's tokens have no dots. A proxy puts its JWT there, beside the cookie of a login by password.
    is_bearer = scheme.lower() == "bearer" and not (services.single_sign_on and "." in bearer)
    token = bearer.strip() if is_bearer else connection.cookies.get(COOKIE, "")
    login = await run_in_threadpool(services.logins.find, token) if token else None
    if login is not None:
        return Caller(login, token, is_browser=not is_bearer)
    if services.single_sign_on is None or is_bearer:
        return None
    return await _signed_on(connection, services.single_sign_on)


async def _signed_on(connection: HTTPConnection, single_sign_on: SingleSignOn) -> Caller | None:
    token = connection.headers.get(single_sign_on.header, "")
    try:
        login = await single_sign_on.login(token)
    except KeysUnavailableError as error:
        raise ProblemError(
            HTTPStatus.SERVICE_UNAVAILABLE, f"single sign-on is unavailable: {error}"
        ) from None
    except NoRoleError as error:
        raise ProblemError(HTTPStatus.FORBIDDEN, str(error)) from None
    except InvalidError as error:
        if _rejections_log.allows(time.monotonic()):  # the console shows only its login page
            log.warning("Rejected a token for single sign-on: %s", error)
        raise _not_authenticated(f"the token for single sign-on is invalid: {error}") from None
    if login is None:
        return None
    # The proxy adds its token to every request of a browser, which names its origin in each that changes something.
    is_browser = "origin" in connection.headers or "sec-fetch-site" in connection.headers
    return Caller(login, token, is_browser, is_single_sign_on=True)


async def caller(request: Request) -> Caller:
    """Authenticate a request.

    Raises:
        ProblemError: The token or the CSRF token is missing or invalid.
    """
    found = await identify(request)
    if found is None:
        raise _not_authenticated(
            "not authenticated: log in, or send a valid token as `Authorization: Bearer`"
        )
    if found.is_browser and request.method not in _SAFE:
        sent = request.headers.get(CSRF_HEADER, "")
        if not hmac.compare_digest(sent.encode(), csrf_token(found.token).encode()):
            raise ProblemError(
                HTTPStatus.FORBIDDEN,
                f"CSRF check failed: send the session's csrf_token in the {CSRF_HEADER} header",
            )
    request.state.user = found.user  # for the audit trail
    return found


def _not_authenticated(detail: str) -> ProblemError:
    return ProblemError(HTTPStatus.UNAUTHORIZED, detail, {"WWW-Authenticate": "Bearer"})


def at_least(role: UserRole) -> Callable[[Caller], Caller]:
    """Return a dependency that requires this role or a higher one."""

    def check(found: Annotated[Caller, Depends(caller)]) -> Caller:
        if not found.login.role.includes(role):
            raise ProblemError(
                HTTPStatus.FORBIDDEN,
                f"this requires the {role} role, but {found.user} has role {found.login.role}: ask an administrator",
            )
        return found

    return check


def clients(services: AppServices) -> AdministeredClients:
    """Return the client administration.

    Raises:
        ProblemError: Kafka is not configured.
    """
    if services.clients is None:
        raise ProblemError(
            HTTPStatus.SERVICE_UNAVAILABLE,
            "Kafka is not configured: start `sluicemq admin` with --kafka, or set TB_KAFKA_SERVERS",
        )
    return services.clients


Clients = Annotated[AdministeredClients, Depends(clients)]
"""Declare it after the caller, so that unauthorized requests learn nothing about the configuration."""
Viewer = Annotated[Caller, Depends(at_least(UserRole.VIEWER))]
Operator = Annotated[Caller, Depends(at_least(UserRole.OPERATOR))]
Administrator = Annotated[Caller, Depends(at_least(UserRole.ADMINISTRATOR))]
