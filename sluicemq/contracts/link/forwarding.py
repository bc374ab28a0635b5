"""How a node gets its clients' records of `tbmq.msg.persisted` (ADR 8).

A *stream* joins one edge to the forwarder of one partition, with sequence numbers in both directions. Nothing is
retransmitted: after any gap the edge opens a new stream and attaches its clients again.
"""

from typing import Annotated

import msgspec

from sluicemq.contracts.link.messages import Event, Query, Request
from sluicemq.contracts.persisted_record import Message

ClientId = Annotated[str, msgspec.Meta(min_length=1, max_length=65_535, pattern=r"^[^\x00]*$")]
_Count = Annotated[int, msgspec.Meta(ge=0)]

RESET = -1
"""The sequence number of a frame from a forwarder that does not know the stream."""


class PersistedPartitions(Event, frozen=True):
    """The partition count of `tbmq.msg.persisted`."""

    count: int


class GetPersistedPartitions(Query[PersistedPartitions], frozen=True):
    """Asked before an edge attaches its first client."""


class QueueStart(Event, frozen=True):
    """The present end of the queue's partition."""

    offset: int


class GetQueueStart(Query[QueueStart], frozen=True):
    """Asked for a key that has no records yet. The edge then attaches it with a `Resume`, which loads no backlog."""

    key: ClientId


class Resume(msgspec.Struct, frozen=True, array_like=True):
    """Where a connection continues on a new stream."""

    next_offset: _Count
    """The edge has all of the client's messages before this offset."""
    backlog_end: _Count
    """`BacklogSummary.end`. Later messages come from the log alone."""
    deduplication: dict[int, int]
    """`BacklogSummary.deduplication`, advanced by the messages that the edge has."""
    backlog: bytes = b""
    """`BacklogSummary.offsets`. Without them, the forwarder loads the backlog again."""


class Attach(msgspec.Struct, frozen=True, array_like=True, tag=True):
    """Load a client's backlog and follow its records. Messages are sent only against `Credit`."""

    client_id: ClientId
    attachment: int
    """Distinguishes the client's successive connections to this edge."""
    resume: Resume | None
    """None until the connection has a `BacklogSummary`."""
    max_messages: _Count
    max_bytes: _Count
    """How much the forwarder may queue. It leaves the rest in the log."""
    sent: tuple[_Count, ...] = ()
    """The offsets that earlier connections may have sent at QoS 2, without getting a PUBREC."""
    most_unknown: _Count = 0
    """After the loss of a node, that may be any of so many oldest QoS 2 messages."""
    is_late: bool = False
    """Whether its client may have been connected for some time: it has asked before, or was accepted offline."""
    asked_at_ms: int = 0
    """The same holds if the request is old, as after a forwarder's freeze."""
    payload_cache: _Count = 0
    """The bytes of payloads that the edge keeps for later pages. See `link.pages`."""


class Credit(msgspec.Struct, frozen=True, array_like=True, tag=True):
    """The edge has room for this many more messages and `Message.memory_bytes`. The last one may overdraw those."""

    client_id: ClientId
    messages: int
    size: int


class Detach(msgspec.Struct, frozen=True, array_like=True, tag=True):
    """The connection has ended."""

    client_id: ClientId


Command = Attach | Credit | Detach


class StreamRequest(Request, frozen=True):
    """Commands for a partition's forwarder."""

    partition: _Count
    stream: _Count
    """A higher number supersedes the edge's earlier streams of this partition."""
    sequence: _Count
    """0 opens the stream."""
    commands: list[Command]


class BacklogSummary(msgspec.Struct, frozen=True, array_like=True):
    """Precedes the first message of an attachment."""

    last_offset: int
    """The offset of the last queued message, or -1."""
    received: list[int]
    """The offsets that await PUBREL, ascending."""
    end: int
    """The backlog covers the log before this offset."""
    deduplication: dict[int, int]
    """The client's deduplication state there (`sluicemq.contracts.client_offsets`)."""
    offsets: bytes = b""
    """Those of all its messages, encoded for the next forwarder. The store may have trimmed some by then."""


class Delivery(msgspec.Struct, frozen=True, array_like=True):
    """One attachment's part of a page. The first one confirms the attachment, and may be empty."""

    attachment: int
    messages: list[tuple[Message, int | None]]
    """In offset order, each with its Kafka timestamp unless it is from the backlog."""
    backlog: BacklogSummary | None = None
    cleared: int = 0
    """Messages below this offset belong to a session that has ended."""
    behind: int | None = None
    """The offset from which messages are outstanding. None if there are none, so that `Page.complete` applies."""
    references: tuple[int, ...] = ()
    """Only in Kafka: its further messages, as indexes into `Page.shared`."""


class Page(msgspec.Struct, frozen=True, array_like=True):
    """Messages for any number of a node's clients."""

    position: int
    """The forwarder has read the partition up to this offset."""
    sources: dict[int, int]
    """The highest source offset before that position, by partition of `tbmq.msg.all`."""
    deliveries: list[Delivery]
    complete: int
    """Every attachment whose latest delivery is not `behind` has all its messages before this offset."""
    shared: list[tuple[Message, int | None]] = []
    """Only in Kafka: the messages of list records and those with a digest. The latter lack their payloads."""
    payloads: dict[bytes, bytes] = {}
    """By digest, those payloads that the edge does not have from earlier pages."""


class Frame(Event, frozen=True):
    """A record of `tbmq.msg.downlink.persisted.<node>`, or an event from a forwarder in the same process."""

    boot: str
    partition: int
    stream: int
    sequence: int
    writer: int = 0
    """Random, so that the frames of two forwarders that both accepted the stream are never mixed."""
    page: Page | bytes = b""
    """In Kafka, the encoded page or a fragment of it."""
    is_partial: bool = False
    """Whether the next frame continues the page."""
