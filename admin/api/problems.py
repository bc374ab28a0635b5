"""API errors as problem documents (RFC 9457)."""

from http import HTTPStatus
from json import JSONDecodeError
from typing import Any

from fastapi import FastAPI, Request
from fastapi.exceptions import RequestValidationError
from fastapi.responses import JSONResponse
from starlette.exceptions import HTTPException

from admin.clients.errors import (
    ClusterError,
    ClusterTimeoutError,
    ConflictError,
    NotFoundError,
    NotReadyError,
    RejectedError,
)
from admin.errors import AdminError, KafkaUnavailableError, NotConfiguredError
from sluicemq.formats.errors import TopicError
from sluicemq.identity.errors import (
    ChangedMeanwhileError,
    DatabaseUnavailableError,
    EntryExistsError,
    EntryNotFoundError,
    IdentityError,
    InvalidError,
    LastAdministratorError,
)
from sluicemq.stores import StoreError

MEDIA_TYPE = "application/problem+json"
_RETRY_SECONDS = "5"
"""`Retry-After` while Kafka or a store is unavailable."""

_MOST_ERRORS = 100
_RETRY_SOON = {"Retry-After": "1"}

_STATUS: tuple[tuple[type[Exception], HTTPStatus], ...] = (
    (EntryNotFoundError, HTTPStatus.NOT_FOUND),
    (EntryExistsError, HTTPStatus.CONFLICT),
    (ChangedMeanwhileError, HTTPStatus.CONFLICT),
    (LastAdministratorError, HTTPStatus.CONFLICT),
    (InvalidError, HTTPStatus.UNPROCESSABLE_ENTITY),
    (DatabaseUnavailableError, HTTPStatus.SERVICE_UNAVAILABLE),
    (NotFoundError, HTTPStatus.NOT_FOUND),
    (ConflictError, HTTPStatus.CONFLICT),
    (RejectedError, HTTPStatus.UNPROCESSABLE_ENTITY),
    (TopicError, HTTPStatus.UNPROCESSABLE_ENTITY),
    (NotReadyError, HTTPStatus.SERVICE_UNAVAILABLE),
    (ClusterTimeoutError, HTTPStatus.GATEWAY_TIMEOUT),
)


class ProblemError(Exception):
    """Ends a request with a problem document."""

    def __init__(self, status: HTTPStatus, detail: str, headers: dict[str, str] | None = None) -> None:
        """`detail` states the failure, then the remedy."""
        super().__init__(detail)
        self.status = status
        self.detail = detail
        self.headers = headers


def problem(status: int, detail: str, headers: dict[str, str] | None = None, **members: Any) -> JSONResponse:
    """Build a problem document with the extension members `members`."""
    document = {
        "type": "about:blank",
        "title": HTTPStatus(status).phrase,
        "status": int(status),
        "detail": detail,
    }
    return JSONResponse(document | members, status, headers, media_type=MEDIA_TYPE)


def add_problem_handlers(app: FastAPI) -> None:
    """Register the exception handlers that return problem documents."""

    @app.exception_handler(ProblemError)
    async def own(_: Request, error: ProblemError) -> JSONResponse:
        return problem(error.status, error.detail, error.headers)

    @app.exception_handler(IdentityError)
    @app.exception_handler(ClusterError)
    @app.exception_handler(TopicError)
    async def by_type(_: Request, error: Exception) -> JSONResponse:
        headers = _RETRY_SOON if isinstance(error, NotReadyError) else None
        return problem(_status_of(error), str(error), headers)

    @app.exception_handler(AdminError)
    async def admin(_: Request, error: AdminError) -> JSONResponse:
        if isinstance(error, (KafkaUnavailableError, NotConfiguredError)):
            headers = {"Retry-After": _RETRY_SECONDS} if isinstance(error, KafkaUnavailableError) else None
            return problem(HTTPStatus.SERVICE_UNAVAILABLE, str(error), headers)
        return problem(HTTPStatus.UNPROCESSABLE_ENTITY, str(error))

    @app.exception_handler(StoreError)
    async def store(_: Request, error: StoreError) -> JSONResponse:
        return problem(HTTPStatus.SERVICE_UNAVAILABLE, str(error), {"Retry-After": _RETRY_SECONDS})

    @app.exception_handler(RequestValidationError)
    async def invalid(_: Request, error: RequestValidationError) -> JSONResponse:
        # Do not echo the input: it may contain a password.
        errors = [
            {"where": _field_path(invalid["loc"]), "what": str(invalid["msg"])}
            for invalid in error.errors()[:_MOST_ERRORS]
        ]
        if isinstance(error.__cause__, JSONDecodeError):
            errors = [{"where": "body", "what": f"invalid JSON ({error.__cause__})"}]
        elif isinstance(error.body, bytes) and any(invalid["where"] == "body" for invalid in errors):
            errors = [{"where": "body", "what": "not read as JSON: send `Content-Type: application/json`"}]
        detail = "; ".join(f"{invalid['where']}: {invalid['what']}" for invalid in errors)
        return problem(HTTPStatus.UNPROCESSABLE_ENTITY, detail, errors=errors)

    @app.exception_handler(HTTPException)
    async def http(_: Request, error: HTTPException) -> JSONResponse:
        return problem(error.status_code, str(error.detail), dict(error.headers or {}))


def _status_of(error: Exception) -> HTTPStatus:
    return next(
        (status for kind, status in _STATUS if isinstance(error, kind)), HTTPStatus.INTERNAL_SERVER_ERROR
    )


def _field_path(location: tuple[Any, ...]) -> str:
    return ".".join(map(str, location[1:] or location))
