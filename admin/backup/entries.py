"""The lines of a backup's files. Class and field names are the format: add fields with defaults, rename nothing."""

from typing import Any

import msgspec

from sluicemq.contracts import persisted_record
from sluicemq.contracts.retained_record import is_copy
from sluicemq.contracts.session_event import StoredHistory, Subscription

Headers = list[tuple[str, bytes | None]]


class _Entry(msgspec.Struct, tag=str.lower, omit_defaults=True, gc=False):
    pass


class Session(_Entry):
    """A persistent session, which is offline. Its queue follows it."""

    client_id: str
    client_type: str
    protocol: int
    expiry: int
    connected_at_ms: int
    ended_at_ms: int
    subscriptions: list[Subscription] = []
    inbound: list[int] = []
    """The packet ids of the client's QoS 2 messages that are published, and await its PUBREL."""
    received: list[int] = []
    """The packet ids of QoS 2 messages to the client that await its PUBCOMP."""
    is_sent_unknown: bool = False
    """Whether it is unknown which queued messages were sent, because it was connected or its gateway died."""
    user_name: str | None = None
    credentials: str = ""
    address: str = ""
    keep_alive: int = 0
    will: DelayedWill | None = None
    retention: dict[str, str] = {}
    """The `retention.*` settings of an APPLICATION's topic."""
    has_lowered_qos: bool = False
    """Whether a share group's message may have been sent at QoS 2 although its subscription now has less."""
    history: StoredHistory | None = None
    """The subscription changes that its messages may predate (history.py)."""
    subject: str = ""
    successor: str = ""


class DelayedWill(msgspec.Struct, gc=False):
    """A will whose delay is running."""

    topic: str
    payload: bytes
    headers: list[tuple[str, bytes]]
    delay: int
    due_at_ms: int


class Group(_Entry):
    """A share group with messages that no member has. They follow it."""

    filter: str
    """`$share/<group>/<filter>`."""
    is_of_applications: bool = False


class SharedTopic(_Entry):
    """A shared-subscription topic of APPLICATIONs."""

    target: str
    """The end of its name."""
    partitions: int
    retention: dict[str, str] = {}


class Queued(_Entry):
    """A message in the queue of the preceding session or group."""

    topic: str
    filter: str
    payload: bytes
    headers: Headers
    """Those of its publish record."""
    is_retained_copy: bool = False
    packet_id: int | None = None
    """The id under which the client may have it already."""

    @classmethod
    def of(cls, message: persisted_record.Message) -> Queued:
        """A routed record without its positions."""
        headers = list(message.headers[:-3])
        return cls(message.topic, message.filter, message.value, headers, is_copy(message.source_partition))


class Message(_Entry):
    """A retained or delayed message, or one in the inbox, as its Kafka record without positions."""

    key: bytes | None
    payload: bytes | None
    headers: Headers


class Row(_Entry):
    """A row of the identity database."""

    table: str
    values: dict[str, Any]


Entry = Session | Group | SharedTopic | Queued | Message | Row
