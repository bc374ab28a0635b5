"""Login sessions."""

from http import HTTPStatus
from typing import Annotated

from fastapi import APIRouter, Request, Response
from pydantic import BaseModel, Field, SecretStr

from admin.api.attempts import address_of
from admin.api.auditing import UNKNOWN_USER, record
from admin.api.caller import COOKIE, AppServices, Caller, Viewer, csrf_token
from admin.api.problems import ProblemError
from sluicemq.identity.roles import UserRole

LOGIN_SECONDS = 8 * 3_600
"""The lifetime of a browser session: one work shift."""

router = APIRouter(prefix="/session", tags=["session"])


class LoginRequest(BaseModel):
    """A user name and password."""

    name: Annotated[str, Field(max_length=255)]
    password: Annotated[SecretStr, Field(max_length=1024)]


class SessionModel(BaseModel):
    """The current login session."""

    user: str
    role: UserRole
    csrf_token: str
    """Send it as `X-CSRF-Token` with every modifying request."""
    expires_at_ms: int
    """Unix time."""
    is_single_sign_on: bool = False
    """If so, the proxy keeps the login and the password."""


class FirstRun(BaseModel):
    """Whether the first user has yet to be created. A failed login reveals this too."""

    needs_user: bool


@router.post("")
def log_in(given: LoginRequest, request: Request, response: Response, services: AppServices) -> SessionModel:
    """Log in and set the session cookie."""
    address = address_of(request)
    services.attempts.check(given.name, address)
    user = services.users.authenticate(given.name, given.password.get_secret_value())
    if user is None:
        services.attempts.note_failure(given.name, address)
        # An unknown name may be a password that was typed into the wrong field.
        is_known = any(known_user.name == given.name for known_user in services.users.list())
        record(request, given.name if is_known else UNKNOWN_USER, "failed login", "Failed to log in", {})
        raise ProblemError(HTTPStatus.UNAUTHORIZED, _rejection(services))
    token = services.logins.open(user.name, LOGIN_SECONDS)
    response.set_cookie(
        COOKIE,
        token,
        max_age=LOGIN_SECONDS,
        httponly=True,
        samesite="strict",
        secure=request.url.scheme == "https",
    )
    login = services.logins.find(token)
    if login is None:  # the user was removed concurrently
        raise ProblemError(HTTPStatus.UNAUTHORIZED, _rejection(services))
    record(request, user.name, "login", "Logged in", {})
    return _session(Caller(login, token))


@router.get("")
def show(caller: Viewer) -> SessionModel:
    """Show the current user and the CSRF token."""
    return _session(caller)


@router.get("/first-run")
def first_run(services: AppServices) -> FirstRun:
    """Check whether the first user has yet to be created."""
    return FirstRun(needs_user=services.users.count() == 0)


@router.delete("", status_code=HTTPStatus.NO_CONTENT)
def log_out(caller: Viewer, response: Response, services: AppServices) -> None:
    """Log out and revoke the token."""
    services.logins.close(caller.token)
    response.delete_cookie(COOKIE)


def _rejection(services: AppServices) -> str:
    if services.users.count() == 0:
        return "no user exists yet: create one with `sluicemq users add NAME`"
    return "name or password is wrong"


def _session(caller: Caller) -> SessionModel:
    return SessionModel(
        user=caller.user,
        role=caller.login.role,
        csrf_token=csrf_token(caller.token),
        expires_at_ms=caller.login.expires_at_ms,
        is_single_sign_on=caller.is_single_sign_on,
    )
