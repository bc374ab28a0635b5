"""Reads of `tbmq.msg.persisted` behind a forwarder's cursor."""

import asyncio
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import chain
from threading import Event as Flag

from coordinator.forwarding.backlog import Backlog
from coordinator.forwarding.cursor import decode_record
from coordinator.forwarding.searches import Scan, Search
from sluicemq.contracts.client_offsets import client_offsets
from sluicemq.contracts.persisted_log import Position, Repeats
from sluicemq.contracts.persisted_record import LIST_SEPARATOR, Event, Message, encode_key, memory_of
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io import Message as KafkaMessage
from sluicemq.kafka_io.batches import offset_of
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader

_SCAN_BYTES = 8 << 20  # bounds the memory and the duration of one scan
_FOLLOWED = 5_000  # records that are decoded before the caller can stop


class OffsetRangeReader:
    """Its plain methods block, and any thread may call them."""

    def __init__(self, kafka: Kafka, topic: str) -> None:
        self._topic = topic
        self._stopping = Flag()
        self._ranges = RangeReader(kafka, is_cancelled=self._stopping.is_set)
        # Past open transactions: a `cleared` event or a message may follow them.
        self._offsets = Offsets(kafka, committed=False, is_cancelled=self._stopping.is_set)
        self.thread = ThreadPoolExecutor(1, "persisted-ranges")
        """For calls from the event loop."""
        self._slow_thread = ThreadPoolExecutor(1, "persisted-overflows")

    def end(self, partition: int) -> int:
        """A partition's high watermark; raises `KafkaException`."""
        return self._offsets.end(self._topic, partition)

    def start(self, partition: int) -> int:
        """The first offset that retention has left; raises `KafkaException`."""
        return self._offsets.starts(self._topic, [partition])[partition]

    def complete(self, partition: int, backlogs: Mapping[str, Backlog], end: int) -> None:
        """Apply each client's records from its stored position up to `end`, deduplicated; raises `KafkaException`."""
        views: dict[int, Repeats] = {}
        for backlog in backlogs.values():
            # A stored position has only its own client's deduplication state, so merge those at the same offset.
            views.setdefault(backlog.begin, Repeats()).include(_repeats(backlog.position))
        logged = self._ranges.records(self._topic, partition, min(views, default=end), end)
        for record in (decoded for message in logged for decoded in _decode(message, backlogs)):
            for begin, repeats in views.items():
                if record.offset < begin or (isinstance(record, Message) and _is_repeat(repeats, record)):
                    continue
                if (own := backlogs.get(record.client_id)) is not None and own.begin == begin:
                    own.take(record)
        for client_id, backlog in backlogs.items():
            backlog.deduplication = client_offsets(views[backlog.begin], client_id)

    def scan(
        self, partition: int, clients: Iterable[str], offsets: range, limit: int
    ) -> tuple[dict[str, list[Message | Event]], int]:
        """About `limit` of these clients' records, with duplicates, and the offset reached; raises `KafkaException`."""
        wanted = set(clients)
        keys = set(map(encode_key, wanted))
        room = _SCAN_BYTES
        found: dict[str, list[Message | Event]] = {}
        for message in self._ranges.records(self._topic, partition, offsets.start, offsets.stop):
            own = _decode_wanted(message, keys, wanted)
            for record in own:
                found.setdefault(record.client_id, []).append(record)
            limit -= len(own)
            room -= memory_of(own) if own else len(message.key() or b"") + len(message.value() or b"")
            if room <= 0 or limit <= 0:
                return found, offset_of(message) + 1
        return found, offsets.stop

    def follow(self, partition: int, key: str, start: int, end: int) -> Iterator[Message | Event]:
        """One client's records, with duplicates; raises `KafkaException`."""
        while start < end:
            found, start = self.scan(partition, [key], range(start, end), _FOLLOWED)
            yield from found.get(key, ())

    def search[Result](self, partition: int, searches: Sequence[Search[Result]]) -> list[Result]:
        """Run searches side by side, so that they share each pass; raises `KafkaException`."""
        results: dict[int, Result] = {}
        while len(results) < len(searches):
            scans = []
            for index in sorted(range(len(searches)) - results.keys()):
                try:
                    scans.append(next(searches[index]))
                except StopIteration as finished:
                    results[index] = finished.value
            self._pass(partition, scans)
        return [results[index] for index in range(len(searches))]

    async def search_aside[Result](self, partition: int, searches: Sequence[Search[Result]]) -> list[Result]:
        """The same in a thread of its own, so that a long search holds up no other client's backlog (I10)."""
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(self._slow_thread, self.search, partition, searches)

    def _pass(self, partition: int, scans: list[Scan]) -> None:
        """Read only the parts of the log that some scan needs, each of them once."""
        position = 0
        while scans := [scan for scan in scans if scan.offsets and scan.offsets.stop > position]:
            position = max(position, min(scan.offsets.start for scan in scans))
            scans, position = self._feed(partition, scans, position)

    def _feed(self, partition: int, scans: list[Scan], start: int) -> tuple[list[Scan], int]:
        """Read as far as the scans that include `start` need. Returns the unsatisfied scans, and the offset reached."""
        waiting: dict[str, list[Scan]] = {}
        for scan in scans:
            waiting.setdefault(scan.key, []).append(scan)
        keys = set(map(encode_key, waiting))
        leading = {scan for scan in scans if start in scan.offsets}
        end = max(scan.offsets.stop for scan in leading)
        for message in self._ranges.records(self._topic, partition, start, end):
            for record in _decode_wanted(message, keys, waiting):
                own = waiting[record.client_id]
                for satisfied in [
                    scan for scan in own if record.offset in scan.offsets and scan.take(record)
                ]:
                    own.remove(satisfied)
                    leading.discard(satisfied)
            if not leading:
                end = offset_of(message) + 1
                break
        return list(chain.from_iterable(waiting.values())), end

    def cancel(self) -> None:
        """Make current and later reads raise `KafkaException`; any thread may call it."""
        self._stopping.set()

    def stop(self) -> None:
        """End the threads."""
        self._stopping.set()
        for thread in (self.thread, self._slow_thread):
            thread.shutdown(wait=True, cancel_futures=True)


def _repeats(start: Position | None) -> Repeats:
    return Repeats.from_json(start.repeats) if start else Repeats()


def _is_repeat(repeats: Repeats, message: Message) -> bool:
    return repeats.is_repeat(
        message.source_partition, message.source_offset, message.client_id, message.filter
    )


def _decode_wanted(message: KafkaMessage, keys: set[bytes], wanted: Container[str]) -> list[Message | Event]:
    """The records of the wanted clients. Their `keys` spare decoding those of all others."""
    key = message.key() or b""
    if key in keys or (key[:1] == LIST_SEPARATOR and not keys.isdisjoint(key.split(LIST_SEPARATOR))):
        return [record for record in _decode(message, wanted) if record.client_id in wanted]
    return []


def _decode(message: KafkaMessage, wanted: Container[str]) -> Sequence[Message | Event]:
    try:
        return decode_record(message, wanted)
    except RecordError:
        return ()  # the forwarder's cursor counts it
