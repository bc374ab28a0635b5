"""Records of `tbmq.msg.persisted`: messages for persistent clients, and their acknowledgements.

Key = client id (UTF-8), so a client's records are ordered in one partition. A message is a routed record
(contracts/routed_record.py). An event comes from a gateway, a session owner or a forwarder. Its first header is
`event`, and its value is a JSON array of offsets in the same partition.

A *list record* stands for one record of each client in its key: NUL, the ids joined by NUL, NUL, and a number that
makes the key hash to their partition. They all get its message; an acknowledgement has an array of offsets for each,
and a `duplicates` event one for all.

A message is identified by its offset. The packet id derives from it, so every gateway resends with the same id.
"""

from collections.abc import Container, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum
from typing import Annotated

import msgspec
from msgspec.structs import force_setattr, replace

from sluicemq.contracts.routed_record import COPIES, decode_route, is_copy
from sluicemq.contracts.shared_payloads import SMALLEST_PAYLOAD, digest_of, interned
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError
from sluicemq.formats.topics import SHARE_PREFIX

EVENT = "event"
"""First header of an event; its value is the kind."""

MESSAGE_BYTES = 1_000
"""About the memory of a decoded message's objects, without their content."""
RECIPIENT_BYTES = 300
"""The same for each further recipient of a list record."""
LIST_SEPARATOR = b"\0"

_UNCOUNTED = b"uncounted"
_USUAL_HEADERS = 8  # of a routed message without MQTT 5 properties
_OFFSET_BYTES = 40
_HEADER_BYTES = 150  # of Python objects
_encode = msgspec.msgpack.encode  # measures headers faster than a loop over them
_PACKET_IDS = 65_535
_HIGHEST_OFFSET = (1 << 63) - 1
_Offsets = tuple[Annotated[int, msgspec.Meta(ge=0, le=_HIGHEST_OFFSET)], ...]
_OFFSETS, _LISTED_OFFSETS = msgspec.json.Decoder(_Offsets), msgspec.json.Decoder(list[_Offsets])


class EventKind(StrEnum):
    """The state change that an event records."""

    ACKED = "acked"
    """Complete: PUBACK, PUBCOMP or a negative PUBREC arrived, or the message was dropped as expired or too large."""
    RECEIVED = "received"
    """PUBREC arrived, so only PUBREL may be resent. `acked` follows on PUBCOMP."""
    CLEARED = "cleared"
    """A clean start or the end of the session: discards the client's messages before this event."""
    DROPPED = "dropped"
    """Nobody will deliver what the store's limit has trimmed. In place of offsets, it has a `Settlement`."""
    TRIMMED = "trimmed"
    """A connection has begun without the messages below its one offset, which the store's limit had trimmed.

    A store that is rolled back and written again in other batches could otherwise keep them, and they would be late.
    """
    DUPLICATES = "duplicates"
    """The messages at these offsets are the router's duplicates (`contracts.duplicates`)."""


ACKNOWLEDGEMENTS = (EventKind.ACKED, EventKind.RECEIVED)
"""The events whose messages need no further PUBLISH."""


class Message(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """A message for one persistent client and one matching filter. Pages carry it as a map of these fields."""

    offset: int
    """Its offset in its partition of `tbmq.msg.persisted`: its identity for the client."""
    client_id: str
    """The recipient. Forwarders and edges use the first recipient's message for a whole list."""
    source_partition: int
    """Partition of the publish in `tbmq.msg.all`."""
    source_offset: int
    """Offset of the publish there."""
    topic: str
    """The topic name."""
    filter: str
    """The client's filter that matched, without share prefix."""
    value: bytes
    """The payload, untouched."""
    headers: Sequence[tuple[str, bytes | None]]
    """All headers of the record, as read; `publish_record` and `decode_route` read them."""
    queued_at_ms: int = 0
    """The record's timestamp; read only for an integration."""
    memory_bytes: int = 0
    """About its whole memory, in which an edge and its forwarder count credit. Measured unless a page states it."""
    is_listed: bool = False
    """Whether it is from a list record. Its other recipients' messages then have the same `headers` object."""
    digest: bytes = b""
    """The digest of a large payload that other messages have too, usually as the same object."""
    is_copy: bool = False
    """Whether it is a copy of a retained message. This follows from its source partition."""
    is_shared: bool = False
    """Whether a share group has given it to its member. This follows from its filter."""

    def __post_init__(self) -> None:
        if self.source_partition >= COPIES:
            force_setattr(self, "is_copy", is_copy(self.source_partition))
        if self.filter.startswith(SHARE_PREFIX):
            force_setattr(self, "is_shared", True)
        if not self.memory_bytes:
            texts = len(self.topic) + len(self.filter) + len(self.client_id)
            size = MESSAGE_BYTES + len(self.value) + len(_encode(self.headers)) + texts
            further = len(self.headers) - _USUAL_HEADERS
            force_setattr(self, "memory_bytes", size + _HEADER_BYTES * further if further > 0 else size)

    @property
    def content_bytes(self) -> int:
        """About the memory of its payload and MQTT 5 properties, at its receiver too."""
        if len(self.headers) <= _USUAL_HEADERS:
            return len(self.value)
        return len(self.value) + sum(_HEADER_BYTES + len(value or b"") for _, value in self.headers)


@dataclass(frozen=True, slots=True)
class Event:
    """A state change of a client's messages."""

    offset: int
    """The event's own offset; the bound of `cleared`."""
    client_id: str
    kind: EventKind
    offsets: tuple[int, ...] = ()
    """The messages' offsets in the same partition; empty for `cleared`."""
    is_counted: bool = True
    """Whether the sink counts what a `cleared` discards."""


def memory_of(records: Sequence[Message | Event]) -> int:
    """About the memory of one decoded record, for one or more of its clients."""
    if isinstance(first := records[0], Message):
        return first.memory_bytes + RECIPIENT_BYTES * (len(records) - 1)
    offsets = sum(len(event.offsets) for event in records if isinstance(event, Event))
    return RECIPIENT_BYTES * len(records) + _OFFSET_BYTES * offsets


def packet_id(offset: int) -> int:
    """The packet id, 1 to 65,535, under which the message at an offset is sent; the same on every gateway.

    Ids repeat every 65,535 offsets: a message waits while an earlier one of its client has the same id in flight.
    """
    return offset % _PACKET_IDS + 1


def encode_key(client_id: str) -> bytes:
    """The key of all of a client's records."""
    return client_id.encode()


def encode_list_key(keys: Iterable[bytes], salt: int) -> bytes:
    """The key of a list record for the clients with these keys."""
    return LIST_SEPARATOR.join((b"", *keys, b"%d" % salt))


def clients_of(target: str) -> list[str]:
    """The client ids in a key or a route's target, which may be a list."""
    return (target.startswith("\0") and target.split("\0")[1:-1]) or [target]


def encode_event(
    kind: EventKind, offsets: Iterable[int] = (), *, is_counted: bool = True
) -> tuple[bytes, h.Headers]:
    """Value and headers of an event.

    `cleared` has no offsets. It is not counted if its writer counts the messages, or if no session was owed them.
    """
    headers = [(EVENT, kind.value.encode())]
    if kind is EventKind.CLEARED:
        return b"" if is_counted else _UNCOUNTED, headers
    return msgspec.json.encode(list(offsets)), headers


def decode(
    offset: int, key: bytes | None, value: bytes | None, headers: Sequence[tuple[str, bytes | None]] | None
) -> Message | Event:
    """Decode one client's record at an offset. Readers of the log use `decode_all`.

    A record that ends with the routed headers is always a message, so a publisher cannot forge an event by adding an
    `event` header.

    Raises:
        RecordError: It is neither a message nor a known event. Readers skip it.
    """
    client_id = h.text("key", key)
    if not client_id or "\0" in client_id:  # MQTT allows neither, and PostgreSQL cannot store NUL
        raise RecordError("the key of a record of the persisted log is not a client id")
    if headers and headers[0][0] == EVENT and headers[-1][0] != h.FILTER:
        return _decode_event(offset, client_id, headers[0][1], value)
    route = decode_route(headers)
    if abs(route.partition) > _HIGHEST_OFFSET or abs(route.offset) > _HIGHEST_OFFSET:
        raise RecordError(f"header {h.ID} has a number that does not fit in 64 bits")
    return Message(
        offset,
        client_id,
        route.partition,
        route.offset,
        route.topic,
        route.filter,
        value or b"",
        headers or (),
    )


def decode_all(
    offset: int,
    key: bytes | None,
    value: bytes | None,
    headers: Sequence[tuple[str, bytes | None]] | None,
    wanted: Container[str] | None = None,
) -> Sequence[Message | Event]:
    """Decode the record at an offset, for each of its clients. Raises as `decode` does.

    With `wanted`, a list's message is only for those and for its first client, which deduplication has to see.
    """
    if not key or key[0]:
        return (decode(offset, key, value, headers),)
    clients = h.text("key", key).split("\0")[1:-1]
    if not clients or not all(clients):
        raise RecordError("the key of a record of the persisted log is not a list of client ids")
    is_event = bool(headers and headers[-1][0] != h.FILTER)
    first = decode(offset, encode_key(clients[0]), b"[]" if is_event else value, headers)
    if isinstance(first, Event):
        return [
            Event(offset, client_id, first.kind, offsets)
            for client_id, offsets in zip(
                clients, _listed_offsets(first.kind, value, len(clients)), strict=True
            )
        ]
    digest = digest_of(first.value) if len(first.value) >= SMALLEST_PAYLOAD else b""
    first = replace(with_digest(first, digest), is_listed=True)
    others = clients[1:] if wanted is None else filter(wanted.__contains__, clients[1:])
    return [first, *(replace(first, client_id=client_id) for client_id in others)]


def with_digest(message: Message, digest: bytes) -> Message:
    """A message that shares its payload with others of that digest; unchanged if that is empty."""
    return replace(message, value=interned(digest, message.value), digest=digest) if digest else message


def _listed_offsets(kind: EventKind, value: bytes | None, count: int) -> list[tuple[int, ...]]:
    with suppress(msgspec.DecodeError, ValueError):
        if kind is EventKind.DUPLICATES:
            return [_OFFSETS.decode(value or b"")] * count
        if kind in ACKNOWLEDGEMENTS and len(found := _LISTED_OFFSETS.decode(value or b"")) == count:
            return found
    raise RecordError(f"an {EVENT} for a list is not an acknowledgement with offsets for each client")


def _decode_event(offset: int, client_id: str, kind: bytes | None, value: bytes | None) -> Event:
    shown = h.text(EVENT, kind)
    try:
        known = EventKind(shown)
    except ValueError:
        raise RecordError(f"header {EVENT} is {shown!r}: write one of {', '.join(EventKind)}") from None
    if known is EventKind.CLEARED:
        return Event(offset, client_id, known, is_counted=value != _UNCOUNTED)
    try:
        offsets = _OFFSETS.decode(value or b"")
    except msgspec.DecodeError, ValueError:
        raise RecordError(f"the value of an {EVENT} {known} is not a JSON array of offsets") from None
    if known is EventKind.DROPPED and len(offsets) not in (2, 3):
        raise RecordError(f"the value of an {EVENT} {known} is not an offset and one or two counts")
    if known is EventKind.TRIMMED and len(offsets) != 1:
        raise RecordError(f"the value of an {EVENT} {known} is not one offset")
    return Event(offset, client_id, known, offsets)
