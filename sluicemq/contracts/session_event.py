"""Session events from gateways to the owner of a client id, and the owner's answers.

Events are in `tbmq.client.session.event.request`, keyed by client id; answers in
`tbmq.client.session.event.response.<node>`; disconnect requests in `tbmq.client.disconnect.<node>`. Values are JSON,
and unknown fields are ignored. A `connect` carries the client's will in its headers (will_record.py).
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, get_args

import msgspec

from sluicemq.contracts import json_text, will_record
from sluicemq.contracts.application_progress import Progress
from sluicemq.contracts.kafka_topics import validate_node
from sluicemq.contracts.login import Login
from sluicemq.contracts.typed_json import IN_HEADERS, as_fields
from sluicemq.contracts.will_record import Will
from sluicemq.formats.errors import ContractError, RecordError
from sluicemq.formats.headers import Headers
from sluicemq.formats.topics import validate_filter

NEVER = 0xFFFF_FFFF
"""The expiry of a session that ends only by a clean start."""
DEVICE, APPLICATION = "DEVICE", "APPLICATION"
"""The client types."""
DISCONNECT, CLEAR, CHANGE, HAND_OVER = "disconnect", "clear", "change", "hand_over"
"""Command actions: close the connection; delete the session and close its connection; change subscriptions; let
another login have the session."""
NOT_AUTHORIZED = 0x87
"""Reason code for a CONNECT whose session belongs to another login."""
SESSION_TAKEN_OVER = 0x8E
"""Reason code for a connection that a newer one replaces."""
ADMINISTRATIVE_ACTION = 0x98
"""Reason code for a connection that an administrator closes."""
MOST_DECLINED = 2_000
"""Offsets in one `SharesDeclined`."""
MOST_ANNOUNCED = 2_000
"""Messages that a connection has announced, and whose PUBREC it awaits."""

_INVALID = (ContractError, ValueError, KeyError, TypeError, AttributeError, RecursionError)
_MALFORMED = "a session's event is not a JSON object of the documented form"


@dataclass(slots=True, unsafe_hash=True)  # not frozen, which would triple the cost of creating one
class Subscription:
    """One subscription of a persistent session."""

    filter: str
    """As subscribed, share prefix included."""
    qos: int = 0
    no_local: bool = False
    retain_as_published: bool = False
    retain_handling: int = 0
    subscription_id: int | None = None
    floors: tuple[int, ...] = ()
    """The highest known offset of each partition of `tbmq.msg.all` at subscription time. Messages up to these offsets
    came through an earlier session's route and are not delivered.
    """
    by_administrator: bool = False
    """Whether an administrator created it, which exempts it from quotas and denied filters."""


@dataclass(frozen=True, slots=True)
class StoredChange:
    """Subscriptions that changed together. Positions are offsets by partition of `tbmq.msg.all`."""

    start: tuple[int, ...]
    """Messages up to here were routed before the change."""
    end: tuple[int, ...] | None = None
    """Later messages were appended after it. None if the connection ended first."""
    before: tuple[Subscription, ...] = ()
    """Those that it replaced or removed."""
    added: tuple[str, ...] = ()
    routes_version: tuple[int, ...] = ()
    """The lowest `routes-version` that has the change."""
    at_ms: int = 0
    """When it ended, or else began; 0 stands for `StoredHistory.changed_at_ms`."""


@dataclass(frozen=True, slots=True)
class StoredHistory:
    """The subscription changes that a session's unfinished messages may predate."""

    changed_at_ms: int = 0
    changes: tuple[StoredChange, ...] = ()
    """Oldest first."""
    taken: tuple[tuple[bool, int, int], ...] = ()
    """Bounds of the messages from during a change that one path has delivered: whether that is the session's log,
    source partition and offset. For the log, the highest one; for the downlink, the first of each change."""


@dataclass(slots=True, unsafe_hash=True)  # not frozen, which would triple the cost of creating one
class ConnectRequested:
    """A client has sent CONNECT."""

    node: str
    boot: str
    """The gateway's incarnation."""
    connection: str
    """A globally unique connection id."""
    clean_start: bool
    expiry: int
    """Seconds that the session outlives the connection; 0: it ends with it; `NEVER`."""
    protocol: int
    """The MQTT level: 3, 4 or 5."""
    client_type: str
    """`DEVICE` or `APPLICATION`."""
    at_ms: int
    """The gateway's clock, ms since 1970."""
    warning: str = ""
    """A warning that administrators see with the session."""
    user_name: str | None = None
    """As in its CONNECT."""
    address: str = ""
    """The client's host; empty if unknown."""
    keep_alive: int = 0
    """The requested keep alive in seconds."""
    will: Will | None = field(default=None, metadata=IN_HEADERS)
    """In the record's headers."""
    connected_at_ms: int = 0
    """When the client connected, by the cluster's clock: if it has waited, or if an edge's intake replaces `at_ms`."""
    credentials: str = ""
    """The provider and name that authenticated it, such as `basic:sensors`; empty without authentication."""
    is_stranger: bool = False
    """Whether it has an integration's client id, but is no integration that resumes its session."""
    may_repeat: bool = False
    """Whether the owner may answer `Rejected.wants_repeat`: only in the first request of a connection."""
    subject: str = ""
    """With `credentials`, its `Login`."""

    @property
    def login(self) -> Login:
        """Who the client has proved to be."""
        return Login(self.credentials, self.subject)

    @property
    def received_at_ms(self) -> int:
        """When the node received the CONNECT; never after `at_ms`, whatever an edge claims."""
        return min(self.connected_at_ms, self.at_ms) if self.connected_at_ms > 0 else self.at_ms


@dataclass(frozen=True, slots=True)
class LoginCheckRequested:
    """Asks whether a login may have the session, before a node closes another login's connection for it."""

    node: str
    connection: str
    """An id for the answer."""
    login: Login
    address: str = ""
    """The client's host; empty if unknown."""


@dataclass(slots=True, unsafe_hash=True)  # not frozen, which would triple the cost of creating one
class ConnectionEnded:
    """A connection has closed and all its writes are durable."""

    node: str
    boot: str
    connection: str
    expiry: int | None
    """The session expiry at disconnect; None if unchanged."""
    at_ms: int
    sent: tuple[int, ...] = ()
    """Unacknowledged deliveries, which are resent with DUP: offsets in `tbmq.msg.persisted`, or in an APPLICATION's
    Kafka topic.
    """
    is_will_left: bool = False
    """Whether the end triggers the will, which the owner then publishes when it is due."""
    is_unfed: bool = False
    """Whether it closed before any queued message was delivered, so that the previous `sent` still applies."""
    is_sent_partial: bool = False
    """Whether a lost node may have sent further messages, which this connection has not reached."""
    history: StoredHistory | None = None
    reason: str = ""
    """For its presence message; empty if unknown."""
    queue_floor: int | None = None
    """For a clean member of share groups: it has finished all messages of its queue before this offset."""


@dataclass(frozen=True, slots=True)
class Subscribed:
    """Subscriptions were added, or their history has changed."""

    node: str
    connection: str
    subscriptions: tuple[Subscription, ...]
    history: StoredHistory | None = None


@dataclass(frozen=True, slots=True)
class Unsubscribed:
    """Subscriptions were removed."""

    node: str
    connection: str
    filters: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class GroupsWritten:
    """A closed connection's last records in these share groups are durable. Its session may have ended before."""

    connection: str
    groups: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ExchangesChanged:
    """QoS 2 exchanges of a persistent session, by packet id."""

    connection: str
    confirmed: tuple[int, ...] = ()
    """Their messages are in the same transaction."""
    released: tuple[int, ...] = ()
    """Their PUBRELs have arrived."""


@dataclass(frozen=True, slots=True)
class ApplicationProgress:
    """An APPLICATION's position in its Kafka topic."""

    connection: str
    progress: Progress


@dataclass(frozen=True, slots=True)
class SharesDeclined:
    """The connection has not sent these messages of share groups, and never will, because its client has left them."""

    connection: str
    offsets: tuple[int, ...]

    def __post_init__(self) -> None:
        if len(self.offsets) > MOST_DECLINED or not all(0 <= offset < 1 << 62 for offset in self.offsets):
            raise ContractError(f"a node can decline up to {MOST_DECLINED} Kafka offsets at once")


@dataclass(frozen=True, slots=True)
class SharesAnnounced:
    """The connection may send these messages of share groups at QoS 2, and no other unfinished ones."""

    connection: str
    ranges: tuple[int, ...]
    """Offsets in the session's queue, in the form of `Progress.acked`."""

    def __post_init__(self) -> None:
        # It also has those that await the record of their PUBREC, and those of earlier connections.
        if len(self.ranges) % 2 or len(self.ranges) > 16 * MOST_ANNOUNCED:
            raise ContractError(f"a node can announce up to {8 * MOST_ANNOUNCED} ranges of Kafka offsets")


@dataclass(frozen=True, slots=True)
class QueuedLate:
    """From a share dispatcher: the member had left or changed by the time these messages were in its queue."""

    offsets: tuple[int, ...]
    """In `tbmq.msg.persisted`."""
    queue: str = ""
    """Their key there, if the member has a clean session."""


@dataclass(frozen=True, slots=True)
class CommandGiven:
    """An administrative command for a session, answered by `command_answer.CommandAnswer`."""

    command: str
    """A globally unique command id."""
    action: str
    """`DISCONNECT`, `CLEAR`, `CHANGE` or `HAND_OVER`."""
    subscriptions: tuple[Subscription, ...] = ()
    """For `CHANGE`: subscriptions to add or replace. Their floors apply only to an offline session."""
    filters: tuple[str, ...] = ()
    """For `CHANGE`: filters to unsubscribe from."""
    holder: str = ""
    """For `HAND_OVER`: the `credentials` of the session that is meant. One with others stays as it is."""
    successor: str = ""
    """For `HAND_OVER`: as in `SessionRecord`."""

    def __post_init__(self) -> None:
        if not self.subscriptions and not self.filters and self.action == CHANGE:
            raise ContractError("a change names neither subscriptions nor filters: give at least one")
        for filter in (*self.filters, *(subscription.filter for subscription in self.subscriptions)):
            validate_filter(filter)
        for subscription in self.subscriptions:
            if not (0 <= subscription.qos <= 2 and 0 <= subscription.retain_handling <= 2):
                raise ContractError(
                    f"subscription to {subscription.filter[:80]!r}: QoS and retain handling must be 0 to 2"
                )


@dataclass(slots=True, unsafe_hash=True)  # not frozen, which would triple the cost of creating one
class Granted:
    """Answer: accept the connection."""

    client_id: str
    connection: str
    session_present: bool
    expiry: int
    subscriptions: tuple[Subscription, ...] = ()
    inbound: tuple[int, ...] = ()
    """The packet ids of the client's QoS 2 messages that it has not released."""
    moved: bool = False
    """Whether the session's previous connection was on another gateway."""
    is_partial: bool = False
    """Whether the answer continues in another record."""
    sent: tuple[int, ...] = ()
    """Offsets that the previous connection sent without getting an acknowledgement."""
    is_sent_unknown: bool = False
    """Whether `sent` is unknown because the gateway crashed."""
    application: Progress | None = None
    """An APPLICATION's position in its Kafka topic; None if it has not started reading."""
    packet_ids: tuple[int, ...] = ()
    """As in `SessionRecord`."""
    history: StoredHistory | None = None
    announced: tuple[int, ...] = ()
    """As in `SessionRecord`."""
    at_ms: int = 0
    """When the owner sent it. The connection's subscription records repeat that."""


@dataclass(frozen=True, slots=True)
class Rejected:
    """Answer: reject the connection."""

    connection: str
    reason_code: int
    wants_repeat: bool = False
    """Whether the node should ask again instead, unless the client has given this connection up."""


@dataclass(frozen=True, slots=True)
class LoginChecked:
    """Answer to `LoginCheckRequested`."""

    connection: str
    is_allowed: bool


@dataclass(frozen=True, slots=True)
class ChangeWanted:
    """Asks a gateway to change a connected client's subscriptions on its behalf, and to answer the command."""

    client_id: str
    connection: str
    command: str
    subscriptions: tuple[Subscription, ...] = ()
    filters: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class DisconnectWanted:
    """Asks a node to close a connection. `ConnectionEnded` answers."""

    client_id: str
    connection: str
    is_lost: bool = False
    """Whether the node was declared lost, so that the connection is fenced."""
    reason_code: int = SESSION_TAKEN_OVER
    """For the client's DISCONNECT."""


SessionEvent = (
    ConnectRequested
    | LoginCheckRequested
    | ConnectionEnded
    | Subscribed
    | Unsubscribed
    | GroupsWritten
    | ExchangesChanged
    | ApplicationProgress
    | SharesDeclined
    | SharesAnnounced
    | QueuedLate
    | CommandGiven
)
SessionAnswer = Granted | Rejected | LoginChecked | ChangeWanted

_NAMES: dict[type, str] = {
    ConnectRequested: "connect",
    LoginCheckRequested: "check_login",
    ConnectionEnded: "ended",
    Subscribed: "subscribed",
    Unsubscribed: "unsubscribed",
    GroupsWritten: "groups_written",
    ExchangesChanged: "q2_changed",
    ApplicationProgress: "progress",
    SharesDeclined: "declined",
    SharesAnnounced: "announced",
    QueuedLate: "queued_late",
    CommandGiven: "command",
    Granted: "granted",
    Rejected: "refused",
    LoginChecked: "login_checked",
    ChangeWanted: "change",
}


def encode(event: SessionEvent | SessionAnswer) -> bytes:
    """The JSON of an event or answer."""
    return json_text.encode({"type": _NAMES[type(event)]} | as_fields(event))


def headers_of(event: SessionEvent) -> Headers:
    """The headers of an event's record: those of a will."""
    will = event.will if isinstance(event, ConnectRequested) else None
    return [] if will is None else will_record.encode(will)


def by_offset(packet_ids: Sequence[int]) -> dict[int, int]:
    """The flattened pairs of `Granted.packet_ids`, as a mapping."""
    return dict(zip(packet_ids[::2], packet_ids[1::2], strict=False))


def encode_disconnect(wanted: DisconnectWanted) -> bytes:
    """The JSON of a record in `tbmq.client.disconnect.<node>`."""
    return json_text.encode(as_fields(wanted))


def decode_event(
    value: bytes | None, headers: Sequence[tuple[str, bytes | None]] | None = None
) -> SessionEvent:
    """Read an event.

    Raises:
        RecordError: It is malformed.
    """
    event = _decode(value, _EVENTS)
    if isinstance(event, ConnectRequested) and headers:
        return replace(event, will=will_record.decode(headers))
    return event


def decode_answer(value: bytes | None) -> SessionAnswer:
    """Read an answer.

    Raises:
        RecordError: It is malformed.
    """
    return _decode(value, _ANSWERS)


def decode_disconnect(value: bytes | None) -> DisconnectWanted:
    """Read a record of `tbmq.client.disconnect.<node>`.

    Raises:
        RecordError: It is malformed.
    """
    try:
        return from_fields(DisconnectWanted, json_text.load(value or b""))
    except _INVALID:
        raise RecordError(_MALFORMED) from None


def _decode[T](value: bytes | None, kinds: Mapping[str, type[T]]) -> T:
    try:
        fields = json_text.load(value or b"")
        return from_fields(kinds[fields["type"]], fields)
    except _INVALID:
        raise RecordError(_MALFORMED) from None


def from_fields[T](kind: type[T], fields: dict[str, Any]) -> T:
    """The reverse of `as_fields`.

    Raises:
        TypeError, ContractError: A field is missing or invalid.
    """
    try:
        record = msgspec.convert(fields, kind)
    except msgspec.ValidationError as error:
        raise TypeError(str(error)) from None
    if "will" in fields and hasattr(record, "will"):
        raise TypeError("a will belongs in the record's headers")
    if (node := getattr(record, "node", None)) is not None:
        validate_node(node)  # it becomes part of a Kafka topic's name
    return record


_EVENTS: dict[str, type[SessionEvent]] = {_NAMES[kind]: kind for kind in get_args(SessionEvent)}
_ANSWERS: dict[str, type[SessionAnswer]] = {_NAMES[kind]: kind for kind in get_args(SessionAnswer)}
