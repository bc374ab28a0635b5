"""List delayed messages."""

from __future__ import annotations

from fastapi import APIRouter

from admin.api.caller import Clients, Viewer
from admin.api.paging import Limit, Offset, Page, SearchOrPattern
from admin.clients.delayed import DelayedMessage

router = APIRouter(prefix="/delayed", tags=["delayed messages"])


@router.get("")
def list_delayed(
    _: Viewer, clients: Clients, search: SearchOrPattern = "", offset: Offset = 0, limit: Limit = 100
) -> Page[DelayedMessage]:
    """List the messages that wait to be published, soonest first."""
    with clients.view.reading() as view:
        total, found = view.delayed.find(search, offset, limit)
    return Page(total=total, items=found)
