"""Searches Kafka for the messages that a gateway before 0.2.0 had announced when it was killed (I5, I8).

Such a gateway announced a QoS 2 message or a will, appended it, retained it, and then confirmed it, each separately.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from sluicemq.contracts import publish_record, retained_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.retained_record import Acceptance, RetainedRecord
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.batches import offset_of
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import position_of, record_headers

_DELAYED_SOURCES = 2_000_000  # an exchange's `source_partition` for partition 0 of `tbmq.msg.delayed`
_CLOCK_STEP_MS = 5_000  # by which a clock may have been set back between a will's announcement and the will


class BegunExchange(NamedTuple):
    """A QoS 2 message from a client. It is in its partition at or after `floor`, or nowhere."""

    client_id: str
    packet_id: int
    source_partition: int
    floor: int
    event_offset: int | None
    """Tells apart the uses of a packet id; None for the one that is stored."""


class AnnouncedWill(NamedTuple):
    """A will that its gateway was about to publish."""

    client_id: str
    connection: str
    at_ms: int


class NewRecord(NamedTuple):
    """The arguments of `Transaction.produce`, after the topic."""

    value: bytes | None
    key: bytes
    headers: Sequence[tuple[str, bytes | None]] = ()


class Search:
    """Each method reads a partition at most once, and raises `KafkaException`."""

    def __init__(self, topics: KafkaTopics, offsets: Offsets, reader: RangeReader) -> None:
        self.found = set[BegunExchange | AnnouncedWill]()
        self._topics = topics
        self._offsets = offsets
        self._reader = reader
        self._to_retain: dict[bytes, tuple[int, int]] = {}
        """By MQTT topic, the position of the last message that was found and has RETAIN."""

    def find_exchanges(self, exchanges: Collection[BegunExchange]) -> None:
        """Add those to `found` whose message exists."""
        for topic, first_source in ((self._topics.publishes, 0), (self._topics.delayed, _DELAYED_SOURCES)):
            for number, end in self._offsets.ends(topic).items():
                source = first_source + number
                if here := [exchange for exchange in exchanges if exchange.source_partition == source]:
                    start = min(exchange.floor for exchange in here)
                    self._match(here, self._reader.records(topic, number, start, end))

    def find_wills(self, wills: Collection[AnnouncedWill]) -> None:
        """Add those to `found` that are published."""
        if not wills:
            return
        topic = self._topics.publishes
        by_connection = defaultdict[bytes | None, list[AnnouncedWill]](list)
        for will in wills:
            by_connection[will.connection.encode()].append(will)
        ends = self._offsets.ends(topic)
        since_ms = min(will.at_ms for will in wills) - _CLOCK_STEP_MS
        for number, start in self._offsets.at_time(topic, since_ms, ends).items():
            for record in self._reader.records(topic, number, start, ends[number]):
                for will in by_connection.get(h.first(record_headers(record), h.WILL), ()):
                    self._note(will, record)

    def unretained(self) -> Iterator[NewRecord]:
        """The records that `tbmq.msg.retained` lacks for what was found."""
        if not self._to_retain:
            return
        for number, end in self._offsets.ends(self._topics.retained).items():
            for record in self._reader.records(self._topics.retained, number, 0, end):
                with suppress(RecordError):
                    self._forget_if_replaced(record)
        for key, (number, offset) in self._to_retain.items():
            for record in self._reader.records(self._topics.publishes, number, offset, offset + 1):
                with suppress(RecordError):
                    message = publish_record.decode(key, record.value(), record_headers(record))
                    accepted = Acceptance.of_written(message, record.timestamp()[1])
                    headers = retained_record.encode_headers(
                        RetainedRecord(message, number, offset, accepted)
                    )
                    yield NewRecord(message.payload or None, key, headers)

    def _match(self, exchanges: Collection[BegunExchange], records: Iterator[Message]) -> None:
        by_ids = defaultdict[tuple[bytes | None, bytes | None], list[BegunExchange]](list)
        for exchange in exchanges:
            by_ids[exchange.client_id.encode(), b"%d" % exchange.packet_id].append(exchange)
        for record in records:
            headers = dict(record_headers(record))
            for exchange in by_ids.get((headers.get(h.CLIENT_ID), headers.get(h.PACKET_ID)), ()):
                if offset_of(record) >= exchange.floor:
                    self._note(exchange, record)

    def _note(self, announcement: BegunExchange | AnnouncedWill, record: Message) -> None:
        self.found.add(announcement)
        is_published = record.topic() == self._topics.publishes  # a delayed one is retained when it is due
        if is_published and publish_record.RETAIN_HEADERS[True] in record_headers(record):
            key = record.key() or b""
            self._to_retain[key] = max(position_of(record), self._to_retain.get(key, (0, 0)))

    def _forget_if_replaced(self, record: Message) -> None:
        key = record.key() or b""
        if key in self._to_retain:
            partition, offset = self._to_retain[key]
            stored = retained_record.decode(key, record.value(), record_headers(record))
            # A topic changes its partition only when a later release adds some.
            if stored.partition != partition or stored.offset >= offset:
                del self._to_retain[key]
