"""The console's calls of the API: its routes, in process, as the user who is logged in."""

from __future__ import annotations

from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

import httpx
from fastapi import FastAPI
from starlette.types import Receive, Scope, Send

from admin.api.app import PREFIX
from admin.api.caller import COOKIE, CSRF_HEADER


class ProblemAnswer(Exception):  # noqa: N818  (it is what the API answered)
    """The API answered with a problem document."""

    def __init__(self, status: int, detail: str, errors: list[dict[str, str]] | None = None) -> None:
        """`detail` says what to change; `errors` which fields are meant: `where` and `what`."""
        super().__init__(detail)
        self.status = status
        self.detail = detail
        self.errors = errors or []

    @property
    def is_logged_out(self) -> bool:
        """Whether the session has ended."""
        return self.status == HTTPStatus.UNAUTHORIZED


@dataclass(frozen=True)
class Session:
    """Who is logged in, as `GET /session` tells."""

    user: str
    role: str
    csrf_token: str


class Calls:
    """Calls of one browser's session."""

    def __init__(self, app: FastAPI, token: str, address: str) -> None:
        """`token`: the session cookie's value; `address`: where the browser is."""
        self._app = app
        self._token = token
        self._address = address
        self._csrf_token: str | None = None

    async def open(self) -> Session:
        """Find out who is logged in; needed before anything can be changed.

        Raises:
            ProblemAnswer: Nobody is.
        """
        found = await self.get("/session")
        self._csrf_token = found["csrf_token"]
        return Session(found["user"], found["role"], found["csrf_token"])

    async def get(self, path: str, **query: Any) -> Any:
        """Return what a route answers; a parameter that is None is left out.

        Raises:
            ProblemAnswer: It answered with an error.
        """
        return await self._call("GET", path, query)

    async def send(self, method: str, path: str, body: Any = None, **query: Any) -> Any:
        """Have something changed, and return the answer; None where it has no content.

        Raises:
            ProblemAnswer: It answered with an error.
        """
        return await self._call(method, path, query, json=body)

    async def send_text(self, path: str, text: str, media_type: str, **query: Any) -> Any:
        """Send a text that is not JSON.

        Raises:
            ProblemAnswer: It answered with an error.
        """
        headers = {"Content-Type": media_type}
        return await self._call("POST", path, query, content=text, headers=headers)

    async def _call(self, method: str, path: str, query: dict[str, Any], **request: Any) -> Any:
        given = {name: value for name, value in query.items() if value is not None}

        async def app(scope: Scope, receive: Receive, send: Send) -> None:
            # httpx limits a URL to 64 KiB, which the longest client ids and topics exceed.
            scope["query_string"] = str(httpx.QueryParams(given)).encode()
            await self._app(scope, receive, send)

        async with httpx.AsyncClient(
            # An unexpected error becomes a 500, as it would over the network.
            transport=httpx.ASGITransport(app, raise_app_exceptions=False, client=(self._address, 0)),
            base_url=f"http://console{PREFIX}",
            cookies={COOKIE: self._token},
            headers={CSRF_HEADER: self._csrf_token or ""},
        ) as client:
            answer = await client.request(method, path, **request)
        if answer.is_success:
            return answer.json() if answer.content else None
        try:
            problem = answer.json()
        except ValueError:
            problem = {"detail": "the administration failed: its log tells more"}
        raise ProblemAnswer(answer.status_code, problem["detail"], problem.get("errors"))
