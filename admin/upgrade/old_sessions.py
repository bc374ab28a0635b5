"""The session records and events of earlier releases, and what replaces them. No I/O.

* Up to 0.6.0, an exchange's record had a `state`, and its events could be `q2_begun`, `q2_confirmed` and
  `q2_released`. In release 9f661f1, `q2_begun` preceded the message, so only a search tells whether that was written.
* Up to 0.6.0, a presence message with too many new subscribers waited under the key `presence:<sequence>`.
* Before 0.2.0, a gateway published its clients' wills, each after a `will_begun`. It delayed a will itself, between an
  `ended` with `will_delay` and a second one. The session was `lingering` meanwhile.
"""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator
from contextlib import suppress
from dataclasses import replace

import msgspec

from admin.upgrade.unconfirmed import AnnouncedWill, BegunExchange, NewRecord
from sluicemq.contracts import session_event, session_record
from sluicemq.contracts.presence_record import PresenceChange, messages_of
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.contracts.session_event import ConnectionEnded, ExchangesChanged, SessionEvent
from sluicemq.contracts.session_record import CONNECTED, InboundExchange, SessionRecord, WillPart
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.batches import offset_of
from sluicemq.kafka_io.records import record_headers

_OLD_EVENTS = ("q2_begun", "q2_confirmed", "q2_released", "will_begun")
_PRESENCE = b"\0\0presence:"


class _Fields(msgspec.Struct):
    """Those of any record or event that the conversion looks at."""

    type: str = ""
    state: str = "begun"
    connection: str = ""
    packet_id: int = 0
    source_partition: int = 0
    floor: int = 0
    at_ms: int = 0
    will_delay: int = 0
    begun_at_ms: int | None = None


_FIELDS = msgspec.json.Decoder(_Fields)


class OldPartition:
    """What is old in one partition. It holds only that, so no more than was open when the cluster stopped."""

    def __init__(self, stored: Iterable[Message], unread: Iterable[Message]) -> None:
        """Takes all records of `tbmq.client.session`, and the events that they do not reflect yet."""
        self.announced: list[AnnouncedWill] = []
        self.has_old_events = False
        self._presence: dict[bytes, PresenceChange] = {}
        self._exchanges: dict[bytes, BegunExchange] = {}
        """Those that are stored, by key."""
        self._lingering: dict[bytes, SessionRecord] = {}
        self._unconfirmed = defaultdict[bytes, list[BegunExchange]](list)
        """By the key of their record."""
        for record in _latest_old(stored):
            with suppress(RecordError):  # the owner skips it too
                self._take_record(record)
        for record in unread:
            self._take_event(record)

    @property
    def is_current(self) -> bool:
        """Whether there is nothing to convert."""
        return not (self._exchanges or self._presence or self.announced or self.has_old_events)

    @property
    def unconfirmed(self) -> list[BegunExchange]:
        """The exchanges of which no record or event says that their message was written."""
        return [exchange for same_id in self._unconfirmed.values() for exchange in same_id]

    def presence_messages(self) -> Iterator[NewRecord]:
        """The records to append to `tbmq.msg.all`. They need no routes, because the next router loads them all."""
        for change in sorted(self._presence.values(), key=lambda change: change.sequence):
            headers = encode_headers(PublishRecord("", b"", node=change.node, qos=1))
            for topic, payload in messages_of(change):
                yield NewRecord(payload, topic.encode(), headers)

    def records(self, found: Container[BegunExchange | AnnouncedWill]) -> Iterator[NewRecord]:
        """The records to append to `tbmq.client.session`, given what a search has found."""
        for key, exchange in self._exchanges.items():
            confirmed = session_record.encode(InboundExchange(exchange.packet_id))
            yield NewRecord(confirmed if self._is_written(exchange, found) else None, key)
        for key, session in self._lingering.items():
            yield NewRecord(session_record.encode(replace(session, state=CONNECTED, ended_at_ms=0)), key)
        for key in self._presence:
            yield NewRecord(None, key)
        for will in self.announced:
            if will in found:
                yield NewRecord(None, session_record.will_key(will.client_id, will.connection))

    def events(
        self, unread: Iterable[Message], found: Container[BegunExchange | AnnouncedWill]
    ) -> Iterator[NewRecord]:
        """The events that replace the unread ones."""
        for key, session in self._lingering.items():
            yield NewRecord(session_event.encode(_end_of(session)), key)
        published = {will.connection for will in self.announced if will in found}
        for record in unread:
            key = record.key() or b""
            fields = _fields_of(record)
            if _is_old_event(fields):
                if (event := self._translated(record, fields, found)) is not None:
                    yield NewRecord(session_event.encode(event), key)
            elif fields.connection in published:
                yield NewRecord(record.value(), key)  # without the will, which a `connect` has in its headers
            else:
                yield NewRecord(record.value(), key, record_headers(record))

    def _take_record(self, record: Message) -> None:
        key = record.key() or b""
        if _PRESENCE in key:
            with suppress(msgspec.DecodeError):
                self._presence[key] = msgspec.json.decode(record.value() or b"", type=PresenceChange)
            return
        client_id, part = session_record.decode_key(key)
        fields = _fields_of(record)
        if isinstance(part, int):
            exchange = self._exchanges[key] = _exchange(client_id, fields, None)
            if fields.state == "begun":
                self._unconfirmed[key].append(exchange)
        elif isinstance(part, WillPart):
            self.announced.append(AnnouncedWill(client_id, part.connection, fields.begun_at_ms or 0))
        elif part is None:
            self._lingering[key] = session_record.decode_session(record.value() or b"")
            self.has_old_events = True  # it needs the end of its connection again

    def _take_event(self, record: Message) -> None:
        fields = _fields_of(record)
        if not _is_old_event(fields):
            return
        self.has_old_events = True
        client_id = _client_of(record)
        key = session_record.exchange_key(client_id, fields.packet_id)
        if fields.type == "q2_begun":
            self._unconfirmed[key].append(_exchange(client_id, fields, offset_of(record)))
        elif fields.type in ("q2_confirmed", "q2_released"):
            self._unconfirmed.pop(key, None)
        elif fields.type == "will_begun":
            self.announced.append(AnnouncedWill(client_id, fields.connection, fields.at_ms))

    def _translated(
        self, record: Message, fields: _Fields, found: Container[BegunExchange | AnnouncedWill]
    ) -> SessionEvent | None:
        if fields.type == "q2_begun":  # which stands for its `q2_confirmed` too
            if self._is_written(_exchange(_client_of(record), fields, offset_of(record)), found):
                return ExchangesChanged(fields.connection, confirmed=(fields.packet_id,))
        elif fields.type == "q2_released":
            return ExchangesChanged(fields.connection, released=(fields.packet_id,))
        elif fields.type == "ended":  # the owner delays the will now, and ignores the second `ended`
            with suppress(RecordError):
                ended = session_event.decode_event(record.value())
                if isinstance(ended, ConnectionEnded):
                    return replace(ended, is_will_left=True)
        return None

    def _is_written(self, exchange: BegunExchange, found: Container[BegunExchange | AnnouncedWill]) -> bool:
        """If not, the exchange is forgotten, and the PUBLISH that its client repeats is a new message."""
        key = session_record.exchange_key(exchange.client_id, exchange.packet_id)
        return exchange not in self._unconfirmed.get(key, ()) or exchange in found


def _latest_old(stored: Iterable[Message]) -> Iterable[Message]:
    """The last record of each key, if it is old."""
    old: dict[bytes | None, Message] = {}
    for record in stored:
        fields = _fields_of(record)
        is_presence = record.value() is not None and _PRESENCE in (record.key() or b"")
        if is_presence or fields.packet_id or fields.state == "lingering" or fields.begun_at_ms is not None:
            old[record.key()] = record
        else:
            old.pop(record.key(), None)
    return old.values()


def _fields_of(record: Message) -> _Fields:
    try:
        return _FIELDS.decode(record.value() or b"{}")
    except ValueError, RecursionError:  # it stays as it is
        return _Fields()


def _is_old_event(fields: _Fields) -> bool:
    return fields.type in _OLD_EVENTS or fields.will_delay > 0


def _client_of(event: Message) -> str:
    return (event.key() or b"").decode(errors="replace")


def _exchange(client_id: str, fields: _Fields, event_offset: int | None) -> BegunExchange:
    return BegunExchange(client_id, fields.packet_id, fields.source_partition, fields.floor, event_offset)


def _end_of(lingering: SessionRecord) -> ConnectionEnded:
    """As it would be reported today. `is_unfed` keeps what the record says was sent."""
    return ConnectionEnded(
        lingering.node,
        lingering.boot,
        lingering.connection,
        lingering.expiry,
        lingering.ended_at_ms,
        is_will_left=True,
        is_unfed=True,
    )
