"""How an edge reads retained messages: one read per SUBSCRIBE, in pages (ADR 15)."""

from typing import Annotated

import msgspec

from sluicemq.contracts.link.messages import Event, Query, Request
from sluicemq.contracts.publish_record import MessageProperties

MAX_PAGE_BYTES = 256 << 10

Snapshot = Annotated[tuple[int, ...], msgspec.Meta(max_length=10_000)]
"""The next offset of each partition of `tbmq.msg.retained`. It means the same to every coordinator."""
_Text = Annotated[str, msgspec.Meta(min_length=1, max_length=65_535)]
_Index = Annotated[int, msgspec.Meta(ge=0, lt=10_000)]
_PageBytes = Annotated[int, msgspec.Meta(ge=0, le=MAX_PAGE_BYTES)]


class RetainedFilter(msgspec.Struct, frozen=True, array_like=True):
    """A subscription whose retained messages are wanted."""

    index: int
    """Identifies it within the read."""
    filter: _Text
    qos: Annotated[int, msgspec.Meta(ge=0, le=2)]
    no_local: bool = False
    created_at: tuple[_Index, int] | None = None
    """The partition and offset of a new subscription in its log; None if it existed before."""
    topic: _Text | None = None
    """If set, only this one of the filter's topics is wanted."""
    received_by: Annotated[tuple[_Text, ...], msgspec.Meta(max_length=200)] | None = ()
    """For a persistent session's new subscription, its earlier filters that overlap this one; None if any may."""


class RetainedCopy(msgspec.Struct, frozen=True, array_like=True):
    """A retained message for one subscription."""

    index: int
    """That of the filter."""
    topic: str
    payload: bytes
    qos: int
    partition: int
    offset: int
    """The position of its publish in `tbmq.msg.all`."""
    properties: MessageProperties | None
    moved_to: int | None = None
    """The topic's present partition, if that is another."""


class RetainedPage(Event, frozen=True):
    """The next copies of a read, in the order of its filters."""

    copies: tuple[RetainedCopy, ...] = ()
    has_more: bool = False
    snapshot: Snapshot = ()
    retained_count: int = 0
    """In the whole cluster."""
    is_lost: bool = False
    """The coordinator does not know the read. Restart it with its snapshot."""
    queued_end: int = 0
    """The offset after the read's last copy in a persistent session's log; 0 if there is none."""


class PrepareRetainedRead(Request, frozen=True):
    """Optional: enters a read's barrier early, while the subscriptions are being written."""

    read_id: int


class ReadRetained(Query[RetainedPage], frozen=True):
    """Opens a read, which sees every retained publish that was acknowledged before its id was chosen (I9)."""

    read_id: int
    """Increases within an incarnation."""
    client_id: _Text
    filters: Annotated[tuple[RetainedFilter, ...], msgspec.Meta(max_length=1_000)]
    max_bytes: _PageBytes = MAX_PAGE_BYTES
    may_be_empty: bool = False
    """Whether `max_bytes` also applies to the first copy."""
    is_persistent: bool = False
    """If so, QoS 1 and 2 copies are not in the pages: they are durable in the session's log before the answer."""
    is_application: bool = False
    missed_since: Snapshot | None = None
    """Read only later messages that were published without a route to the subscription."""
    restart_at: Snapshot | None = None
    """Repeat the pages of a lost read. Nothing is queued again."""


class NextRetainedPage(Query[RetainedPage], frozen=True):
    """Continues a read. The page has at least one copy, unless it is the last."""

    read_id: int
    max_bytes: _PageBytes
    unsubscribed: frozenset[int] = frozenset()
    """Indexes of the filters to skip."""


class CancelRetainedRead(Request, frozen=True):
    """Ends a read early. Its open query is still answered."""

    read_id: int


class RetainedMissed(Event, frozen=True):
    """A new subscription of this read may have missed a retained publish. Sent once; read with `missed_since`."""

    read_id: int


def filter_weight(filter: str) -> int:
    """The memory that remembering a subscription takes, in units of one with a short filter."""
    return 1 + len(filter) // 256
