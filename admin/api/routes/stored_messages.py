"""Read the message store."""

from typing import Annotated

from fastapi import APIRouter, Query
from pydantic import BaseModel

from admin.api.dependencies import NeedsMessageStore
from admin.api.messages_models import PayloadModel, PropertiesModel
from admin.api.paging import Limit, Offset, Page, Search
from admin.api.unhooked import UnhookedViewer
from sluicemq.contracts import publish_record
from sluicemq.stores.messages import FoundMessage, MessageRange, StoredTopic

router = APIRouter(prefix="/stored-messages", tags=["stored messages"])

PAGE_BYTES = 4 << 20
"""The bytes of payloads and headers. A response holds each payload up to three times."""
_MAX_OFFSET = (1 << 63) - 1  # SQL's BIGINT


class StoredMessageModel(BaseModel):
    """A message in the message store."""

    offset: int
    """Its number within its topic, from 1."""
    published_at_ms: int
    qos: int
    retain: bool
    client_id: str
    """The publisher; empty if it was not an MQTT client."""
    size: int
    """Bytes of its payload."""
    payload: PayloadModel
    properties: PropertiesModel

    @classmethod
    def of(cls, found: FoundMessage) -> StoredMessageModel:
        """Convert a row, whose headers the sink has validated."""
        record = publish_record.decode(found.topic.encode(), None, found.headers)
        return cls(
            offset=found.offset,
            published_at_ms=found.at_ms,
            qos=found.qos,
            retain=record.retain,
            client_id=found.client_id,
            size=len(found.payload),
            payload=PayloadModel.of(found.payload),
            properties=PropertiesModel.of(record.properties),
        )


class StoredMessagesModel(BaseModel):
    """One page of a topic's messages, oldest first."""

    topic: str
    first_offset: int | None
    last_offset: int | None
    """With `first_offset`, the topic's oldest and newest stored message; null if it has none."""
    next_offset: int
    """The `from_offset` of the next page."""
    items: list[StoredMessageModel]


@router.get("")
def list_stored_messages(
    _: UnhookedViewer,
    store: NeedsMessageStore,
    topic: Annotated[str, Query(description="The exact topic name.")],
    from_offset: Annotated[int, Query(ge=0, le=_MAX_OFFSET, description="Start offset, inclusive.")] = 1,
    to_offset: Annotated[
        int | None, Query(ge=0, le=_MAX_OFFSET, description="End offset, exclusive.")
    ] = None,
    newest: Annotated[bool, Query(description="Return the range's last page instead of its first.")] = False,
    limit: Limit = 100,
) -> StoredMessagesModel:
    """Read a topic's stored messages. Large ones shorten a page, so continue at `next_offset` until one is empty."""
    page = store.page(MessageRange(topic, from_offset, to_offset, limit=limit, newest=newest), PAGE_BYTES)
    return StoredMessagesModel(
        topic=topic,
        first_offset=page.first_offset,
        last_offset=page.last_offset,
        next_offset=page.messages[-1].offset + 1 if page.messages else from_offset,
        items=[StoredMessageModel.of(message) for message in page.messages],
    )


@router.get("/topics")
def list_stored_topics(
    _: UnhookedViewer, store: NeedsMessageStore, search: Search = "", offset: Offset = 0, limit: Limit = 100
) -> Page[StoredTopic]:
    """List the topics in the message store, by name."""
    total, found = store.topics(search, offset, limit)
    return Page(total=total, items=found)
