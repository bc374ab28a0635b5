"""Checks what no route's model sees: fields that the route does not know, invalid Unicode and deep nesting.

Existing scripts may send unknown fields, so those are reported and not rejected. A wish for a dry run is rejected.
"""

import json
import re
from http import HTTPStatus
from itertools import chain
from typing import Any
from urllib.parse import quote

from fastapi import Request
from fastapi.dependencies.utils import get_flat_params
from fastapi.params import Query
from fastapi.routing import APIRoute
from starlette.datastructures import MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from admin.api.problems import ProblemError

IGNORED_HEADER = "X-Ignored-Fields"
_IGNORED = "sluicemq.ignored"
_MOST_NAMES, _LONGEST_NAME = 8, 32  # proxies allow about 4 KiB of headers
_DEEPEST = 64  # free-form settings are read recursively
_DRY_RUN = re.compile(r"dry[-_ ]?run", re.IGNORECASE)


async def check_fields(request: Request) -> None:
    """A dependency of all routes, which needs `ReportIgnoredFields`.

    Raises:
        ProblemError: The request asks for a dry run that it would not get, or its path or body is unusable.
    """
    if "%00" in request.scope["path"]:  # PostgreSQL would fail the query
        raise _rejected("the path contains U+0000, which no name has: remove it")
    route: APIRoute = request.scope["route"]
    declared = {
        parameter.alias
        for parameter in get_flat_params(route.dependant)
        if isinstance(parameter.field_info, Query)
    }
    unknown = [(name, value) for name, value in request.query_params.multi_items() if name not in declared]
    if request.method != "GET":
        unknown += _unknown_in_body(route, await _json_object(request))
        for name, value in unknown:
            if _DRY_RUN.fullmatch(name) and str(value).lower() not in ("false", "0"):
                remedy = "write ?dry_run=true" if "dry_run" in declared else "this route has no dry run"
                raise _rejected(f"{name} is not supported, and nothing was changed: {remedy}")
        if len(set(request.query_params.getlist("dry_run"))) > 1:
            raise _rejected("dry_run has several values, and nothing was changed: give one")
    request.scope[_IGNORED].extend(name[:_LONGEST_NAME] for name in list(dict(unknown))[:_MOST_NAMES])


class ReportIgnoredFields:
    """Middleware that names ignored fields in a header and, except after a GET, in the answer's `warnings`."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass a request on, and amend its answer."""
        ignored: list[str] = scope.setdefault(_IGNORED, [])
        held: list[Message] = []

        async def amend(message: Message) -> None:
            if ignored and message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                headers[IGNORED_HEADER] = ",".join(quote(name, safe="") for name in ignored)
                is_json = headers.get("Content-Type") == "application/json"
                if scope["method"] != "GET" and is_json and "Content-Length" in headers:  # a 204 has none
                    held.append(message)
                    return
            elif held:
                message["body"] = _with_warnings(message["body"], ignored)
                MutableHeaders(scope=held[0])["Content-Length"] = str(len(message["body"]))
                await send(held.pop())
            await send(message)

        await self._app(scope, receive, amend)


async def _json_object(request: Request) -> dict[str, Any]:
    """The body, whatever its declared type; empty if it is something else."""
    try:
        body = await request.json()
        json.dumps(body, ensure_ascii=False).encode()
    except UnicodeEncodeError:
        raise _rejected(
            "the body is not valid UTF-8: remove the unpaired surrogate, such as \\ud800"
        ) from None
    except ValueError, RecursionError:
        return {}
    _check_depth(body)
    return body if isinstance(body, dict) else {}


def _check_depth(body: object) -> None:
    level = [body]
    for _ in range(_DEEPEST):
        containers = (
            container.values() if isinstance(container, dict) else container
            for container in level
            if isinstance(container, dict | list)
        )
        level = list(chain.from_iterable(containers))
    if level:
        raise _rejected(f"the body is nested too deeply: use at most {_DEEPEST} levels")


def _unknown_in_body(route: APIRoute, body: dict[str, Any]) -> list[tuple[str, Any]]:
    """Only at the top of a plain model: nested models and unions reject unknown fields themselves."""
    model = route.body_field and route.body_field.field_info.annotation
    known = getattr(model, "model_fields", body) if model else ()
    return [(name, value) for name, value in body.items() if name not in known]


def _with_warnings(body: bytes, ignored: list[str]) -> bytes:
    if isinstance(answer := json.loads(body), dict):
        answer.setdefault("warnings", []).extend(
            f"the unknown field {name!r} was ignored" for name in ignored
        )
    return json.dumps(answer).encode()


def _rejected(detail: str) -> ProblemError:
    return ProblemError(HTTPStatus.UNPROCESSABLE_ENTITY, detail)
