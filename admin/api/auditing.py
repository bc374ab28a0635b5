"""Gives the changes that a request makes (`sluicemq.identity.changes`) their user, address and route."""

import logging
from collections.abc import AsyncIterator, Mapping

from fastapi import Request

from admin.api.attempts import address_of
from admin.api.services import Services
from sluicemq.identity.audit import API, CONSOLE
from sluicemq.identity.changes import recording
from sluicemq.identity.errors import DatabaseUnavailableError

log = logging.getLogger(__name__)

FROM_CONSOLE = "sluicemq.console"
"""A key of the ASGI scope, which no request from the network can set."""
UNKNOWN_USER = "(unknown)"


async def record_changes(request: Request) -> AsyncIterator[None]:
    """A dependency of all routes. It must be async: a route's thread inherits only the event loop's context."""
    action = f"{request.method} {request.scope['route'].path}"

    def write(summary: str, details: Mapping[str, object]) -> None:
        record(request, getattr(request.state, "user", UNKNOWN_USER), action, summary, details)

    with recording(write):
        yield


def record(request: Request, user: str, action: str, summary: str, details: Mapping[str, object]) -> None:
    """Add an entry. The change has happened, so a failure of the database is only logged."""
    services: Services = request.app.state.services
    source = CONSOLE if request.scope.get(FROM_CONSOLE) else API
    try:
        services.audit.record(user, source, address_of(request), action, details, summary)
    except DatabaseUnavailableError as error:
        log.error("The audit trail lacks %s by %r: %s", action, user, error)
