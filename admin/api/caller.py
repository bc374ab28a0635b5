"""Request authentication: session cookie or bearer token, CSRF check and roles."""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus
from typing import Annotated

from fastapi import Depends, Request
from starlette.requests import HTTPConnection

from admin.api.problems import ProblemError
from admin.api.services import Services
from admin.clients.administered import AdministeredClients
from identity.logins import Login
from identity.roles import UserRole

COOKIE = "sluicemq_session"
CSRF_HEADER = "X-CSRF-Token"
"""Required with the cookie on unsafe methods: a cross-site request can carry the cookie but not this header."""

_SAFE = ("GET", "HEAD", "OPTIONS")


@dataclass(frozen=True)
class Caller:
    """The authenticated sender of a request."""

    login: Login
    token: str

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


def sent_token(connection: HTTPConnection) -> tuple[str, bool]:
    """Return the caller's unverified token, empty if there is none, and whether it comes from the cookie."""
    scheme, _, given = connection.headers.get("Authorization", "").partition(" ")
    if scheme.lower() == "bearer":
        return given.strip(), False
    return connection.cookies.get(COOKIE, ""), True


def caller(request: Request, services: AppServices) -> Caller:
    """Authenticate a request. Blocks on the database.

    Raises:
        ProblemError: The token or the CSRF token is missing or invalid.
    """
    token, is_browser = sent_token(request)
    login = services.logins.find(token) if token else None
    if login is None:
        raise ProblemError(
            HTTPStatus.UNAUTHORIZED,
            "not authenticated: log in, or send a valid token as `Authorization: Bearer`",
            {"WWW-Authenticate": "Bearer"},
        )
    sent = request.headers.get(CSRF_HEADER, "")
    if (
        is_browser
        and request.method not in _SAFE
        and not hmac.compare_digest(sent.encode(), csrf_token(token).encode())
    ):
        raise ProblemError(
            HTTPStatus.FORBIDDEN,
            f"CSRF check failed: send the session's csrf_token in the {CSRF_HEADER} header",
        )
    request.state.user = login.user  # for the audit trail
    return Caller(login, token)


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
