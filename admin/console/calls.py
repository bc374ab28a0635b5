"""In-process API calls on behalf of the logged-in user."""

from collections.abc import Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

import httpx
from fastapi import FastAPI
from starlette.types import Receive, Scope, Send

from admin.api.app import PREFIX
from admin.api.auditing import FROM_CONSOLE
from admin.api.caller import COOKIE, CSRF_HEADER


class ApiError(Exception):
    """The API returned a problem document."""

    def __init__(self, status: int, detail: str, errors: list[dict[str, str]] | None = None) -> None:
        """`errors` lists invalid fields, each with `where` and `what`."""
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
    """The response of `GET /session`."""

    user: str
    role: str
    csrf_token: str
    is_single_sign_on: bool = False


class Calls:
    """An API client for one browser session."""

    def __init__(
        self, app: FastAPI, token: str, address: str, proxy_headers: Mapping[str, str] | None = None
    ) -> None:
        """`token` is the session cookie's value, `address` the browser's, and the headers are for single sign-on."""
        self._proxy_headers = proxy_headers or {}
        self._app = app
        self._token = token
        self._address = address
        self._csrf_token: str | None = None

    async def open(self) -> Session:
        """Fetch the session and its CSRF token. Call this before any modifying request.

        Raises:
            ApiError: The user is not logged in.
        """
        found = await self.get("/session")
        self._csrf_token = found["csrf_token"]
        return Session(found["user"], found["role"], found["csrf_token"], found["is_single_sign_on"])

    async def get(self, path: str, **query: Any) -> Any:
        """Send a GET request, omitting parameters that are None, and return the response's JSON.

        Raises:
            ApiError: The request failed.
        """
        return await self._call("GET", path, query)

    async def send(self, method: str, path: str, body: Any = None, **query: Any) -> Any:
        """Send a JSON body and return the response's JSON, or None if it is empty.

        Raises:
            ApiError: The request failed.
        """
        return await self._call(method, path, query, json=body)

    async def send_text(self, path: str, text: str, media_type: str, **query: Any) -> Any:
        """POST a text body.

        Raises:
            ApiError: The request failed.
        """
        headers = {"Content-Type": media_type}
        return await self._call("POST", path, query, content=text, headers=headers)

    async def _call(self, method: str, path: str, query: dict[str, Any], **request: Any) -> Any:
        given = {name: value for name, value in query.items() if value is not None}

        async def app(scope: Scope, receive: Receive, send: Send) -> None:
            # httpx limits a URL to 64 KiB, which the longest client ids and topics exceed.
            scope["query_string"] = str(httpx.QueryParams(given)).encode()
            scope[FROM_CONSOLE] = True
            await self._app(scope, receive, send)

        async with httpx.AsyncClient(
            # An unexpected error becomes a 500, as it would over the network.
            transport=httpx.ASGITransport(app, raise_app_exceptions=False, client=(self._address, 0)),
            base_url=f"http://console{PREFIX}",
            cookies={COOKIE: self._token},
            headers={**self._proxy_headers, CSRF_HEADER: self._csrf_token or ""},
        ) as client:
            answer = await client.request(method, path, **request)
        if answer.is_success:
            return answer.json() if answer.content else None
        try:
            problem = answer.json()
        except ValueError:
            problem = {"detail": "internal error: see the admin server's log"}
        raise ApiError(answer.status_code, problem["detail"], problem.get("errors"))
