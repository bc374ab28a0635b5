"""How an edge reads retained messages: one read per SUBSCRIBE, in pages (ADR 15)."""

from typing import Annotated, Self, override

import msgspec

from sluicemq.contracts.link.messages import Event, Query, Request
from sluicemq.contracts.publish_record import MessageProperties

MAX_PAGE_BYTES = 256 << 10
MAX_CHECKED = 1_000
"""Copies in one `CheckCopies`."""

Snapshot = Annotated[tuple[int, ...], msgspec.Meta(max_length=10_000)]
"""The next offset of each partition of `tbmq.msg.retained`. It means the same to every coordinator."""
_Text = Annotated[str, msgspec.Meta(min_length=1, max_length=65_535)]
_PageBytes = Annotated[int, msgspec.Meta(ge=0, le=MAX_PAGE_BYTES)]


class RetainedFilter(msgspec.Struct, frozen=True, array_like=True):
    """A subscription whose retained messages are wanted."""

    index: int
    """Identifies it within the read."""
    filter: _Text
    qos: Annotated[int, msgspec.Meta(ge=0, le=2)]
    no_local: bool = False
    received_by: Annotated[tuple[_Text, ...], msgspec.Meta(max_length=200)] | None = None
    """For a persistent session's new subscription, its earlier filters that overlap this one.

    None if the session may already receive any of the filter's topics.
    """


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
    is_refused: bool = False
    """The read `is_repeat`, and an earlier coordinator may have queued its QoS 2 copies. They are left out."""


class ReadRetained(Query[RetainedPage], frozen=True):
    """Opens a read, which sees every retained publish that has no route to its durable subscriptions (I9)."""

    read_id: int
    client_id: _Text
    filters: Annotated[tuple[RetainedFilter, ...], msgspec.Meta(max_length=1_000)]
    max_bytes: _PageBytes = MAX_PAGE_BYTES
    may_be_empty: bool = False
    """Whether `max_bytes` also applies to the first copy."""
    is_persistent: bool = False
    """If so, QoS 1 and 2 copies are not in the pages: they are durable in the session's log before the answer."""
    is_application: bool = False
    connection_id: str = ""
    floors: Snapshot = ()
    """The offsets of `tbmq.msg.all` up to which the new subscriptions get no live message."""
    is_repeat: bool = False
    restart_at: Snapshot | None = None
    """Repeat the pages of a lost read. Nothing is queued again."""

    @override
    def repeated(self) -> Self:
        return msgspec.structs.replace(self, is_repeat=True)


class NextRetainedPage(Query[RetainedPage], frozen=True):
    """Continues a read. The page has at least one copy, unless it is the last."""

    read_id: int
    max_bytes: _PageBytes
    unsubscribed: frozenset[int] = frozenset()
    """Indexes of the filters to skip."""


class CancelRetainedRead(Request, frozen=True):
    """Ends a read early. Its open query is still answered."""

    read_id: int


class ReplacedCopies(Event, frozen=True):
    """The copies whose topics have another value by now, or none."""

    indexes: tuple[int, ...] = ()


class CheckCopies(Query[ReplacedCopies], frozen=True):
    """Compares copies from a session's log with every retained publish that has been routed."""

    copies: Annotated[tuple[tuple[_Text, int, int], ...], msgspec.Meta(max_length=MAX_CHECKED)]
    """The topic of each, and the partition and offset of its publish."""


def filter_weight(filter: str) -> int:
    """The memory that remembering a subscription takes, in units of one with a short filter."""
    return 1 + len(filter) // 256
