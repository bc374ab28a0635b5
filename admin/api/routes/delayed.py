"""List and cancel delayed messages."""

from http import HTTPStatus
from typing import Annotated

from fastapi import APIRouter, Query

from admin.api.caller import Clients, Operator
from admin.api.paging import Limit, Offset, Page, SearchOrPattern, Tenant
from admin.api.unhooked import UnhookedViewer
from admin.clients.delayed import DelayedMessage

router = APIRouter(prefix="/delayed", tags=["delayed messages"])


@router.get("")
def list_delayed(
    _: UnhookedViewer,
    clients: Clients,
    tenant: Tenant,
    search: SearchOrPattern = "",
    offset: Offset = 0,
    limit: Limit = 100,
) -> Page[DelayedMessage]:
    """List the messages that wait to be published, soonest first."""
    with clients.view.reading() as view:
        total, found = view.delayed.find(search, offset, limit, tenant)
    return Page(total=total, items=found)


@router.delete("/message", status_code=HTTPStatus.NO_CONTENT)
def cancel_delayed(
    _: Operator,
    clients: Clients,
    topic: Annotated[
        str, Query(min_length=1, description="The listed topic, without `$delayed/<seconds>/`.")
    ],
    id: Annotated[str, Query(description="The listed id.")],
) -> None:
    """Cancel a delayed message. After 204 it is never published; 409 means that it has been. After 504, ask again."""
    clients.cancel_delayed(topic, id)
