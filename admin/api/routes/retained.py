"""List, read and delete retained messages."""

from http import HTTPStatus
from typing import Annotated, Literal

from fastapi import APIRouter, Query

from admin.api.caller import Clients, Operator
from admin.api.messages_models import RetainedDetailsModel, RetainedModel
from admin.api.paging import Limit, Offset, Page, SearchOrPattern, Tenant
from admin.api.unhooked import SeesUnhooked
from admin.clients.errors import NotFoundError, RejectedError
from admin.clients.retained import RetainedQuery
from sluicemq.formats.topics import parse_share, validate_filter

router = APIRouter(prefix="/retained", tags=["retained messages"])

Topic = Annotated[str, Query(min_length=1, description="The exact topic name.")]


@router.get("")
def list_retained(
    sees_unhooked: SeesUnhooked,
    clients: Clients,
    tenant: Tenant,
    search: SearchOrPattern = "",
    filter: Annotated[str | None, Query(description="MQTT topic filter, such as `a/+/#`.")] = None,
    sort: Literal["topic", "size", "published_at_ms"] = "topic",
    descending: bool = False,
    offset: Offset = 0,
    limit: Limit = 100,
    system: Annotated[bool, Query(description="Whether to include `$SYS` topics.")] = True,
    preview: Annotated[bool, Query(description="Whether to include the beginning of each payload.")] = False,
) -> Page[RetainedModel]:
    """List retained messages."""
    if filter is not None:
        check_plain_filter(filter)
    with clients.view.reading() as view:
        total, found = view.retained.find(
            RetainedQuery(search, filter, sort, descending, system, tenant, withheld=sees_unhooked),
            offset,
            limit,
        )
    previews = clients.payloads.previews([message.place for message in found]) if preview else {}
    return Page(
        total=total, items=[RetainedModel.of(message, previews.get(message.place)) for message in found]
    )


@router.get("/message")
def show_retained(sees_unhooked: SeesUnhooked, clients: Clients, topic: Topic) -> RetainedDetailsModel:
    """Show a topic's retained message with its payload."""
    with clients.view.reading() as view:
        message = view.retained.get(topic)
        is_hidden = not sees_unhooked and view.retained.is_withheld(topic)
    if message is None or is_hidden:
        raise NotFoundError(f"no retained message on {topic!r}")
    return RetainedDetailsModel.whole(message, clients.payloads.read(topic, message.place))


@router.delete("/message", status_code=HTTPStatus.NO_CONTENT)
def delete_retained(_: Operator, clients: Clients, topic: Topic) -> None:
    """Delete a topic's retained message by publishing an empty one."""
    clients.delete_retained(topic)


def check_plain_filter(filter: str) -> None:
    """Raise `TopicError` or `RejectedError` unless it is a valid filter without a share prefix."""
    validate_filter(filter)
    if parse_share(filter) is not None:
        raise RejectedError("shared subscriptions receive no retained messages: remove the share prefix")
