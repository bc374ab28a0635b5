"""Size limits for every request to the API and the console.

FastAPI reads and parses a body before a route authenticates its caller, so the limits apply ahead of routing.
Starlette's own body limit is the same for every caller and answers without naming it.
"""

import asyncio
from contextlib import suppress
from http import HTTPStatus

from starlette.requests import HTTPConnection
from starlette.status import WS_1009_MESSAGE_TOO_BIG
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from admin.api.caller import identify
from admin.api.problems import ProblemError, problem
from sluicemq.identity.errors import DatabaseUnavailableError
from sluicemq.identity.imports.csv_rows import MAX_IMPORT_BYTES
from sluicemq.identity.roles import UserRole

MAX_ANONYMOUS_BYTES = 64 << 10
"""The longest login takes 15 KiB if JSON escapes every character."""
MAX_VIEWER_BYTES = 1 << 20
MAX_OPERATOR_BYTES = MAX_IMPORT_BYTES + (1 << 20)
"""Fits the largest import file in a multipart upload, and a 1 MiB payload that JSON escapes to 6 MiB."""

_LINGER_SECONDS = 5.0
"""How long a rejected body is discarded. Closing at once would reset a client that reads only after it has sent."""


class SizeLimits:
    """Middleware that limits request bodies by the caller's role, and WebSocket traffic without a login."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass a request on, unless it is too large."""
        match scope["type"]:
            case "http":
                await self._serve_http(HTTPConnection(scope), receive, send)
            case "websocket":
                await self._serve_websocket(HTTPConnection(scope), receive, send)
            case _:
                await self._app(scope, receive, send)

    async def _serve_http(self, connection: HTTPConnection, receive: Receive, send: Send) -> None:
        # Reading the body here gives mounted applications the same 413, however they handle errors.
        body = bytearray()
        limit = MAX_ANONYMOUS_BYTES
        more_body = True
        try:
            if (declared := int(connection.headers.get("Content-Length", 0))) > limit:
                limit = await self._limit_allowing(declared, connection)
            while more_body:
                message = await receive()
                if message["type"] == "http.disconnect":
                    return
                body += message.get("body", b"")
                more_body = message.get("more_body", False)
                if len(body) > limit:
                    limit = await self._limit_allowing(len(body), connection)
        except ProblemError as error:
            await _reject(error, receive, send, more_body=more_body)
            return
        unread = [{"type": "http.request", "body": bytes(body)}]
        body.clear()

        async def replay() -> Message:
            return unread.pop() if unread else await receive()

        await self._app(connection.scope, replay, send)

    async def _serve_websocket(self, connection: HTTPConnection, receive: Receive, send: Send) -> None:
        received = 0

        async def limited() -> Message:
            nonlocal received
            message = await receive()
            received += len(message.get("bytes") or (message.get("text") or "").encode())
            if received <= MAX_ANONYMOUS_BYTES:
                return message
            await send({"type": "websocket.close", "code": WS_1009_MESSAGE_TOO_BIG, "reason": "log in first"})
            return {"type": "websocket.disconnect", "code": WS_1009_MESSAGE_TOO_BIG}

        caller = None
        with suppress(DatabaseUnavailableError, ProblemError):
            caller = await identify(connection)
        await self._app(connection.scope, limited if caller is None else receive, send)

    async def _limit_allowing(self, size: int, connection: HTTPConnection) -> int:
        """Return the caller's limit.

        Raises:
            ProblemError: `size` exceeds it, or the identity database is unavailable.
        """
        try:
            caller = await identify(connection)
        except DatabaseUnavailableError as error:
            raise ProblemError(HTTPStatus.SERVICE_UNAVAILABLE, str(error)) from error
        if caller is None:
            limit = MAX_ANONYMOUS_BYTES
            detail = f"{limit >> 10} KiB without a valid login or token: authenticate, or send less"
        else:
            role = caller.login.role
            limit = MAX_OPERATOR_BYTES if role.includes(UserRole.OPERATOR) else MAX_VIEWER_BYTES
            detail = f"{limit >> 20} MiB for the role {role}: send less in one request"
        if size > limit:
            raise ProblemError(
                HTTPStatus.REQUEST_ENTITY_TOO_LARGE, f"the request body exceeds the limit of {detail}"
            )
        return limit


async def _reject(error: ProblemError, receive: Receive, send: Send, *, more_body: bool) -> None:
    response = problem(error.status, error.detail, {"Connection": "close"})
    await send({"type": "http.response.start", "status": int(error.status), "headers": response.raw_headers})
    await send({"type": "http.response.body", "body": response.body, "more_body": True})
    with suppress(TimeoutError):
        async with asyncio.timeout(_LINGER_SECONDS):
            while more_body:
                more_body = (await receive()).get("more_body", False)
    await send({"type": "http.response.body"})
