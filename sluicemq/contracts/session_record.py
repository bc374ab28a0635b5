"""Records of `tbmq.client.session` (compacted): the session state that owners store.

All records of a client are in the partition of its client id, and only that partition's owner writes them. The keys:

* client id: the session. Its headers have its connection's will, unless that is large.
* client id + U+0000 + filter: a subscription.
* client id + U+0000 + U+0000, followed by `q2:<packet id>` for an inbound QoS 2 exchange, `will:<connection>` for a
  will (stored in the headers, see will_record.py), `app` for an APPLICATION's progress, or `return:<name>` for
  messages that have to return to share groups.

A tombstone deletes the entry.
"""

import sys
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import Any, Literal

import msgspec

from sluicemq.contracts import json_text, will_record
from sluicemq.contracts.application_progress import Progress, covers
from sluicemq.contracts.login import Login, RefusedLogin
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.session_event import (
    NEVER,
    ConnectRequested,
    StoredHistory,
    Subscription,
    from_fields,
)
from sluicemq.contracts.shared_record import is_qos_2
from sluicemq.contracts.subscription_record import SEPARATOR
from sluicemq.contracts.typed_json import IN_HEADERS, as_fields
from sluicemq.contracts.will_record import Will
from sluicemq.formats.errors import ContractError, RecordError
from sluicemq.formats.headers import Headers

CONNECTED, OFFLINE = "connected", "offline"
"""Session states."""
_EXCHANGE = SEPARATOR + "q2:"
_PROGRESS = SEPARATOR + "app"
_WILL = SEPARATOR + "will:"
_RETURN = SEPARATOR + "return:"
_NO_WILL = Will("", b"")
_COMMON_FIELDS = ("state", "node", "boot", "client_type")  # many sessions share each value
_INVALID = (ContractError, ValueError, KeyError, TypeError, AttributeError, RecursionError)
MALFORMED = "a session record's value is not a JSON object of the documented form"


class Part(Enum):
    """An entry that occurs once per session."""

    PROGRESS = "app"
    """An APPLICATION's position in its Kafka topic."""


@dataclass(frozen=True, slots=True)
class InboundExchange:
    """A QoS 2 message from the client that is not released yet."""

    id: int
    """Its packet id. The message is in Kafka, and PUBREC may have been sent."""


@dataclass(frozen=True, slots=True)
class WillPart:
    """The will of one connection."""

    connection: str


@dataclass(frozen=True, slots=True)
class StoredWill:
    """The stored will of an open or pending connection, or the delayed will of a closed one."""

    connection: str
    will: Will = field(default=_NO_WILL, metadata=IN_HEADERS)
    due_at_ms: int | None = None
    """When to publish it unless the session resumes; None while its connection lasts."""


@dataclass(frozen=True, slots=True)
class ReturnPart:
    """One of a client's pending returns."""

    name: str


@dataclass(frozen=True, slots=True)
class PendingReturn:
    """Messages in a client's queue that its owner has yet to return to their share groups. It can outlive the session.

    Until then, a DEVICE's are still in its queue. An APPLICATION's have left its session, although
    its Kafka topic has them.
    """

    connection: str
    """The connection that has declined the messages, or the last connection of an ended session."""
    client_type: str
    progress: Progress
    """The share groups' messages that this progress leaves unfinished are returned."""
    end: int | None = None
    """Only messages before this offset are returned. None returns the whole queue."""
    sent_at_qos_2: tuple[int, ...] = ()
    """The offsets that the client may have been sent at QoS 2, in the form of `Progress.acked`."""
    has_ended: bool = False
    """Whether it is what an ended session has left. The messages that do not return are counted as dropped.

    A DEVICE's whole queue is cleared afterwards. With an `end`, it returns only what has been cleared already."""
    queue: str = ""
    """For a clean session, the key of its queue, which is treated like a DEVICE's."""

    def may_have_sent(self, message: Message) -> bool:
        """Whether a message must not go to another member [MQTT-4.8.2-5]."""
        return covers(self.sent_at_qos_2, message.offset) and is_qos_2(message.headers)


KeyPart = str | int | Part | WillPart | ReturnPart | None
"""What a key names: a filter, a packet id, another part of a session, or None: the session itself."""
SessionPart = Subscription | InboundExchange | Progress | StoredWill | PendingReturn
"""The entries that are stored alongside a `SessionRecord`."""
_RECORD_TYPES: dict[type, type[SessionPart]] = {
    str: Subscription,
    int: InboundExchange,
    Part: Progress,
    ReturnPart: PendingReturn,
}


@dataclass(slots=True, unsafe_hash=True)  # not frozen, which would triple the cost of creating one
class SessionRecord:
    """One client's session."""

    state: str
    node: str
    """The node of the current or last connection."""
    boot: str
    connection: str
    expiry: int
    """Seconds that it outlives the connection."""
    protocol: int
    client_type: str
    connected_at_ms: int
    ended_at_ms: int = 0
    """When the connection ended; 0 while there is one."""
    is_persistent: bool = False
    """Whether the session has ever been persistent, so that it may have stored messages."""
    pending: ConnectRequested | None = None
    """A connection that is waiting to take over from the current one."""
    sent: tuple[int, ...] = ()
    """Offsets in `tbmq.msg.persisted` that earlier connections sent without getting an acknowledgement."""
    is_sent_unknown: bool = False
    """Whether `sent` is unknown because the gateway crashed."""
    warning: str = ""
    """A warning that administrators see with the session."""
    user_name: str | None = None
    """From the latest CONNECT."""
    address: str = ""
    """The client's host; empty if unknown."""
    keep_alive: int = 0
    """The requested keep alive in seconds."""
    clean_start: bool = False
    """From the latest CONNECT."""
    is_cleared: bool = False
    """Whether an administrator has deleted it; that takes effect when its connection closes."""
    credentials: str = ""
    """From the latest CONNECT; see `ConnectRequested`."""
    packet_ids: tuple[int, ...] = ()
    """Offset, packet id, offset, and so on: restored messages that the client knows by an earlier cluster's ids."""
    has_left_group: bool = False
    """Whether its queue may have messages of a share group that it does not subscribe to."""
    announced: tuple[int, ...] = ()
    """The latest `SharesAnnounced`: no other unfinished message of a share group has been sent at QoS 2."""
    has_returned: bool = False
    """Whether it is offline, and has nothing more to return to share groups."""
    history: StoredHistory | None = None
    will: Will | None = field(default=None, metadata=IN_HEADERS)
    """That of its connection, if it has no record of its own."""
    subject: str = ""
    """With `credentials`, the `Login` to which it belongs."""
    successor: str = ""
    """The logins to which an operator has handed it over (`Login.is_among`). The first of them to connect gets it."""
    refused: RefusedLogin | None = None
    """The latest CONNECT of another login."""

    @property
    def login(self) -> Login:
        """That of its current or last connection."""
        return Login(self.credentials, self.subject)

    def has_expired(self, now_ms: int) -> bool:
        """Whether its time is up, although its owner may not have ended it yet."""
        expires_at_ms = self.expires_at_ms
        return expires_at_ms is not None and expires_at_ms <= now_ms

    @property
    def expires_at_ms(self) -> int | None:
        """When the session expires; None if it never does or is not offline."""
        return _expires_at_ms(self.ended_at_ms, self.expiry) if self.state == OFFLINE else None


def _expires_at_ms(ended_at_ms: int, expiry: int) -> int | None:
    return None if expiry == NEVER else ended_at_ms + expiry * 1_000


def session_key(client_id: str) -> bytes:
    """The key of the session itself."""
    return client_id.encode()


def subscription_key(client_id: str, filter: str) -> bytes:
    """The key of one of its subscriptions."""
    return f"{client_id}{SEPARATOR}{filter}".encode()


def exchange_key(client_id: str, packet_id: int) -> bytes:
    """The key of one of its inbound QoS 2 exchanges."""
    return f"{client_id}{SEPARATOR}{_EXCHANGE}{packet_id}".encode()


def progress_key(client_id: str) -> bytes:
    """The key of an APPLICATION's progress."""
    return f"{client_id}{SEPARATOR}{_PROGRESS}".encode()


def will_key(client_id: str, connection: str) -> bytes:
    """The key of a connection's will."""
    return f"{client_id}{SEPARATOR}{_WILL}{connection}".encode()


def return_key(client_id: str, name: str) -> bytes:
    """The key of a pending return."""
    return f"{client_id}{SEPARATOR}{_RETURN}{name}".encode()


def decode_key(key: bytes | None) -> tuple[str, KeyPart]:
    """Split a key into the client id and the entry that it names.

    Raises:
        RecordError: It is malformed.
    """
    try:
        client_id, separator, part = (key or b"").decode().partition(SEPARATOR)
        if not client_id or (separator and not part):
            raise ValueError
        if part == _PROGRESS:
            return client_id, Part.PROGRESS
        if part.startswith(_RETURN):
            return client_id, ReturnPart(part.removeprefix(_RETURN))
        if part.startswith(_WILL) and part != _WILL:
            return client_id, WillPart(part.removeprefix(_WILL))
        return client_id, int(part.removeprefix(_EXCHANGE)) if part.startswith(SEPARATOR) else part or None
    except ValueError:  # or not UTF-8
        raise RecordError("a session record's key is not client id, or client id + U+0000 + a part") from None


def encode(record: SessionRecord | SessionPart) -> bytes:
    """The JSON of a record's value; fields that have their default are left out."""
    fields = as_fields(record)
    if isinstance(record, SessionRecord) and record.pending is not None:
        fields["pending"] = as_fields(record.pending)
    return json_text.encode(fields)


def headers_of(record: SessionRecord | SessionPart | None) -> Headers:
    """The headers of a record: those of a will."""
    will = record.will if isinstance(record, StoredWill | SessionRecord) else None
    return [] if will is None else will_record.encode(will)


def decode(
    key: bytes | None, value: bytes, headers: Sequence[tuple[str, bytes | None]] = ()
) -> SessionRecord | SessionPart:
    """Decode a record that is not a tombstone. The key determines its type.

    Raises:
        RecordError: Key or value is malformed.
    """
    _, part = decode_key(key)
    if part is None:
        session = decode_session(value)
        will = will_record.decode(headers)
        return session if will is None else replace(session, will=will)
    try:
        fields: dict[str, Any] = json_text.load(value)
        if isinstance(part, WillPart):
            will = will_record.decode(headers)
            if will is None:
                raise RecordError("the record of a will has no will in its headers")
            return replace(from_fields(StoredWill, fields), will=will)
        return from_fields(_RECORD_TYPES[type(part)], fields)
    except _INVALID:
        raise RecordError(MALFORMED) from None


def decode_session(value: bytes) -> SessionRecord:
    """Decode the value of a session's own record; raises `RecordError`."""
    try:
        fields: dict[str, Any] = json_text.load(value)
        pending = fields.pop("pending", None)
        for name in _COMMON_FIELDS:
            fields[name] = sys.intern(fields[name])
        session = from_fields(SessionRecord, fields)
        return (
            session if pending is None else replace(session, pending=from_fields(ConnectRequested, pending))
        )
    except _INVALID:
        raise RecordError(MALFORMED) from None


class IdleSession(msgspec.Struct, gc=False):
    """An offline DEVICE's session that only waits for its expiry: the fields that identify one, and its times."""

    state: Literal["offline"]
    client_type: Literal["DEVICE"]
    expiry: int
    ended_at_ms: int = 0
    pending: None = None
    has_left_group: None = None
    """A record has these two only if they are set."""

    @property
    def expires_at_ms(self) -> int | None:
        """As in `SessionRecord`."""
        return _expires_at_ms(self.ended_at_ms, self.expiry)


_IDLE_SESSIONS = msgspec.json.Decoder(IdleSession)


def idle_session(value: bytes) -> IdleSession | None:
    """Read only that much of a session's own record; None for any other session."""
    try:
        return _IDLE_SESSIONS.decode(value)
    except ValueError, RecursionError:
        return None


def decode_subscription(value: bytes) -> Subscription:
    """Decode the value of a subscription's record; raises `RecordError`."""
    try:
        return from_fields(Subscription, json_text.load(value))
    except _INVALID:
        raise RecordError(MALFORMED) from None
