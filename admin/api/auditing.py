"""Records every successful change that a request makes. Being a dependency of all routes, it misses no new one."""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from typing import Any

from fastapi import Request
from fastapi.concurrency import run_in_threadpool

from admin.api.attempts import address_of
from admin.api.services import Services
from identity.audit import API, CONSOLE
from identity.errors import DatabaseUnavailableError

log = logging.getLogger(__name__)

FROM_CONSOLE = "sluicemq.console"
"""A key of the ASGI scope, which no request from the network can set."""

_READING = ("GET", "HEAD", "OPTIONS")
_WITHOUT_EFFECT = ("/route-test", "/authorization-test")
_SHOWN = {
    "by", "client", "client_id", "client_type", "common_name", "enabled", "expires_at_ms", "filter", "filters",
    "is_pattern", "kind", "name", "order", "partitions", "providers", "publish", "qos", "rate", "reason", "retain",
    "role", "rules", "seconds", "subject", "subscribe", "topic", "username", "value",
}  # fmt: skip
"""The fields of a body whose values are recorded. Any other may hold a secret, so only its name is."""


async def record_changes(request: Request) -> AsyncIterator[None]:
    """Runs its second half only if the route has raised nothing."""
    yield
    user = getattr(request.state, "user", None)
    path = request.scope["route"].path
    is_dry_run = request.query_params.get("dry_run", "").lower() in ("1", "true", "on", "yes", "t", "y")
    if user is None or request.method in _READING or path.endswith(_WITHOUT_EFFECT) or is_dry_run:
        return
    details: dict[str, Any] = {**request.path_params, **request.query_params}
    if "json" in request.headers.get("Content-Type", ""):
        with suppress(ValueError, RuntimeError):
            if isinstance(body := await request.json(), dict):
                details = {name: value if name in _SHOWN else "…" for name, value in body.items()} | details
    await run_in_threadpool(record, request, user, f"{request.method} {path}", details)


def record(request: Request, user: str, action: str, details: Mapping[str, Any]) -> None:
    """Add an entry. The change has happened, so if the database fails, the entry is logged instead."""
    services: Services = request.app.state.services
    source = CONSOLE if request.scope.get(FROM_CONSOLE) else API
    try:
        services.audit.record(user, source, address_of(request), action, details)
    except DatabaseUnavailableError as error:
        log.error("The audit trail lacks %s by %r: %s", action, user, error)
