"""Reads finished stretches of Kafka partitions for sessions that go on.

Of `tbmq.msg.persisted` that is what lies between the store, which is a little behind, and this gateway's tail; of
`tbmq.msg.all`, what was appended since a QoS 2 exchange began. It blocks, so it runs in a thread of its own; one
consumer serves one request after the other.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from threading import Event as Flag

from contracts import delayed_record, persisted_record, probe_record
from contracts import headers as h
from contracts.errors import RecordError
from contracts.kafka_topics import KafkaTopics
from contracts.persisted_log import Position, Repeats
from contracts.persisted_record import Event, Message
from contracts.publish_record import packet_id_header
from contracts.session_event import InboundExchange
from kafkaio import Kafka
from kafkaio import Message as KafkaMessage
from kafkaio.offsets import Offsets
from kafkaio.ranges import RangeReader
from kafkaio.records import position_of, record_headers


class OffsetRangeReader:
    """A consumer in a thread of its own."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, partitions: int) -> None:
        """Prepare to read; `partitions` are those of the persisted log."""
        self._topics = topics
        self._partitions = partitions
        self._stopping = Flag()
        self._ranges = RangeReader(kafka, is_cancelled=self._stopping.is_set)
        # Past open transactions: a `cleared` event or a message may follow them.
        self._offsets = Offsets(kafka, committed=False, timeout=5.0, is_cancelled=self._stopping.is_set)
        self.thread = ThreadPoolExecutor(1, "persisted-stretch")
        """Where the methods are to be called."""

    def ends(self) -> dict[int, int]:
        """The end offset of each partition of the persisted log, whatever stands before it is committed or not.

        Raises:
            KafkaException: Kafka did not answer in time.
        """
        return self._offsets.ends(self._topics.persisted, self._partitions)

    def read(
        self, partition: int, starts: Mapping[str, Position | None], end: int
    ) -> dict[str, list[Message | Event]]:
        """Clients' records in the persisted log, each from its own position to an offset (exclusive), without repeats.

        Args:
            partition: Where the clients' records stand.
            starts: Client id → where to begin, as the store has it; None for the beginning.
            end: Where to end.

        Raises:
            KafkaException: Kafka does not give them.
        """
        views: dict[int, Repeats] = {}
        for start in starts.values():
            # Of what was seen at its marks, a position names only what is this client's: together that is all it takes.
            views.setdefault(_begin(start), Repeats()).include(_repeats(start))
        found: dict[str, list[Message | Event]] = {client_id: [] for client_id in starts}
        for message in self._ranges.records(self._topics.persisted, partition, min(views, default=end), end):
            record = _decode(message)
            if record is None:
                continue
            new_from = {
                begin
                for begin, repeats in views.items()
                if record.offset >= begin
                and not (isinstance(record, Message) and _is_repeat(repeats, record))
            }
            if record.client_id in starts and _begin(starts[record.client_id]) in new_from:
                found[record.client_id].append(record)
        return found

    def find_published(
        self, begun: Collection[tuple[str, InboundExchange]]
    ) -> dict[tuple[str, int], KafkaMessage]:
        """Those QoS 2 exchanges whose message is in Kafka, by one look at each partition.

        Args:
            begun: (client id, exchange).

        Returns:
            (client id, packet id) → the message.

        Raises:
            KafkaException: Kafka does not answer.
        """
        wanted: dict[int, dict[tuple[bytes, bytes], tuple[str, InboundExchange]]] = {}
        for client_id, exchange in begun:
            _, packet_id = packet_id_header(exchange.packet_id)
            wanted.setdefault(exchange.source_partition, {})[client_id.encode(), packet_id] = (
                client_id, exchange
            )  # fmt: skip
        found: dict[tuple[str, int], KafkaMessage] = {}
        for source, here in wanted.items():
            floor = min(exchange.floor for _, exchange in here.values())
            topic, partition = self._source(source)
            for message in self._ranges.records(topic, partition, floor, self._offsets.end(topic, partition)):
                match = here.get(_exchange_of(message))
                if match is not None and position_of(message)[1] >= match[1].floor:
                    found[match[0], match[1].packet_id] = message
        return found

    def _source(self, source: int) -> tuple[str, int]:
        """The Kafka topic and partition of an exchange."""
        if source >= delayed_record.SOURCES:
            return self._topics.delayed, source - delayed_record.SOURCES
        return self._topics.publishes, source

    def cancel(self) -> None:
        """Make current and later reads raise `KafkaException`; any thread may call it."""
        self._stopping.set()

    def stop(self) -> None:
        """End the thread."""
        self._stopping.set()
        self.thread.shutdown(wait=True, cancel_futures=True)
        self._ranges.close()
        self._offsets.close()


def _begin(start: Position | None) -> int:
    return start.next_offset if start else 0


def _repeats(start: Position | None) -> Repeats:
    return Repeats.from_json(start.repeats) if start else Repeats()


def _is_repeat(repeats: Repeats, message: Message) -> bool:
    return repeats.is_repeat(
        message.source_partition, message.source_offset, message.client_id, message.filter
    )


def _exchange_of(message: KafkaMessage) -> tuple[bytes, bytes]:
    """Client id and packet id of a QoS 2 publish of a lasting session; others have no packet id."""
    client_id = packet_id = b""
    for name, value in record_headers(message):
        if name == h.PACKET_ID:
            packet_id = value or b""
        elif name == h.CLIENT_ID:
            client_id = value or b""
    return client_id, packet_id


def _decode(message: KafkaMessage) -> Message | Event | None:
    _, offset = position_of(message)
    headers = record_headers(message)
    if probe_record.is_answer(headers):
        return None  # The router asks itself how far it has written.
    try:
        return persisted_record.decode(offset, message.key(), message.value(), headers)
    except RecordError:
        return None  # The tail has counted it.
