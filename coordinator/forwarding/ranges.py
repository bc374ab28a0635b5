"""Blocking reads of `tbmq.msg.persisted` between the store's position and a later offset."""

from __future__ import annotations

from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from threading import Event as Flag

from contracts.errors import RecordError
from contracts.persisted_log import Position, Repeats
from contracts.persisted_record import Event, EventKind, Message
from coordinator.forwarding.cursor import decode_record
from kafkaio import Kafka
from kafkaio import Message as KafkaMessage
from kafkaio.offsets import Offsets
from kafkaio.ranges import RangeReader


class OffsetRangeReader:
    """Serves one read at a time, and connects at the first."""

    def __init__(self, kafka: Kafka, topic: str) -> None:
        self._topic = topic
        self._stopping = Flag()
        self._ranges = RangeReader(kafka, is_cancelled=self._stopping.is_set)
        # Past open transactions: a `cleared` event or a message may follow them.
        self._offsets = Offsets(kafka, committed=False, timeout=5.0, is_cancelled=self._stopping.is_set)
        self.thread = ThreadPoolExecutor(1, "persisted-ranges")
        """For calls from the event loop."""

    def end(self, partition: int) -> int:
        """A partition's high watermark; raises `KafkaException`."""
        return self._offsets.end(self._topic, partition)

    def read(
        self, partition: int, starts: Mapping[str, Position | None], end: int
    ) -> dict[str, list[Message | Event]]:
        """Each client's records from its stored position up to `end`, deduplicated; raises `KafkaException`.

        Acknowledged messages are left out: while the sink is down, the range holds all traffic since it stopped.
        """
        views: dict[int, Repeats] = {}
        for start in starts.values():
            # A stored position has only its own client's deduplication state, so merge those at the same offset.
            views.setdefault(_begin(start), Repeats()).include(_repeats(start))
        found: dict[str, dict[int, Message | Event]] = {client_id: {} for client_id in starts}
        for message in self._ranges.records(self._topic, partition, min(views, default=end), end):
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
                _collect(found[record.client_id], record)
        return {client_id: list(records.values()) for client_id, records in found.items()}

    def cancel(self) -> None:
        """Make current and later reads raise `KafkaException`; any thread may call it."""
        self._stopping.set()

    def stop(self) -> None:
        """End the thread."""
        self._stopping.set()
        self.thread.shutdown(wait=True, cancel_futures=True)
        self._ranges.close()
        self._offsets.close()


def _collect(records: dict[int, Message | Event], record: Message | Event) -> None:
    records[record.offset] = record
    if isinstance(record, Event) and record.kind is EventKind.ACKED:
        for offset in record.offsets:
            if isinstance(records.get(offset), Message):
                del records[offset]


def _begin(start: Position | None) -> int:
    return start.next_offset if start else 0


def _repeats(start: Position | None) -> Repeats:
    return Repeats.from_json(start.repeats) if start else Repeats()


def _is_repeat(repeats: Repeats, message: Message) -> bool:
    return repeats.is_repeat(
        message.source_partition, message.source_offset, message.client_id, message.filter
    )


def _decode(message: KafkaMessage) -> Message | Event | None:
    try:
        return decode_record(message)
    except RecordError:
        return None  # the forwarder's cursor counts it
