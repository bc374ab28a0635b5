"""Reads of `tbmq.msg.persisted` behind a forwarder's cursor."""

import time
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import chain
from threading import Event as Flag
from typing import Any

from coordinator.forwarding.backlog import Backlog
from coordinator.forwarding.cursor import decode_record
from coordinator.forwarding.searches import RunningSearch
from sluicemq.contracts.client_offsets import client_offsets
from sluicemq.contracts.duplicates import ALL_CLIENTS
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
_SEARCHED = 50_000  # records in one turn of searches; each turn wastes about one fetch
_STEP = 25  # records that a search decodes between pauses, in about 0.3 ms
_PAUSE = 0.000_05  # seconds; enough for a waiting thread to wake up and take the GIL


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
        self.search_thread = ThreadPoolExecutor(1, "persisted-overflows")
        """For its searches, so that they hold up no other client's backlog (I10)."""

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
        read = 0
        found: dict[str, list[Message | Event]] = {}
        for batch in self._ranges.batches(self._topic, partition, offsets.start, offsets.stop):
            for own in _decode_wanted(batch, keys, wanted):
                for record in own:
                    found.setdefault(record.client_id, []).append(record)
                limit -= len(own)
                room -= memory_of(own)
                if room <= 0 or limit <= 0:
                    return found, own[0].offset + 1
            read += sum(map(len, batch))
            if read >= _SCAN_BYTES:
                return found, offset_of(batch[-1]) + 1
        return found, offsets.stop

    def follow(self, partition: int, key: str, start: int, end: int) -> Iterator[Message | Event]:
        """One client's records, with duplicates; raises `KafkaException`."""
        while start < end:
            found, start = self.scan(partition, [key], range(start, end), _FOLLOWED)
            yield from found.get(key, ())

    def advance(self, partition: int, searches: Iterable[RunningSearch[Any]], start: int) -> None:
        """Read one slice from where some searches stand, for all that it reaches.

        After a `KafkaException` they can go on from where they are.
        """
        served = [search for search in searches if search.scan.offsets.start >= start]
        waiting = {ALL_CLIENTS: served}
        for search in served:
            waiting.setdefault(search.scan.key, []).append(search)
        keys = set(map(encode_key, waiting))
        leading = {search for search in served if search.scan.offsets.start == start}
        end = max(search.scan.offsets.stop for search in leading)
        satisfied = set()
        reached = start
        count = size = 0
        try:
            for batch in self._ranges.batches(self._topic, partition, start, end):
                for record in chain.from_iterable(_with_pauses(_decode_wanted(batch, keys, waiting))):
                    for search in waiting[record.client_id]:
                        scan = search.scan
                        if record.offset in scan.offsets and search not in satisfied and scan.take(record):
                            satisfied.add(search)
                reached = offset_of(batch[-1]) + 1
                count += len(batch)
                size += sum(map(len, batch))
                if leading <= satisfied or count >= _SEARCHED or size >= _SCAN_BYTES:
                    return
            reached = end
        finally:
            for search in served:
                search.skip_to(search.scan.offsets.stop if search in satisfied else reached)

    def cancel(self) -> None:
        """Make current and later reads raise `KafkaException`; any thread may call it."""
        self._stopping.set()

    def stop(self) -> None:
        """End the threads."""
        self._stopping.set()
        for thread in (self.thread, self.search_thread):
            thread.shutdown(wait=True, cancel_futures=True)


def _repeats(start: Position | None) -> Repeats:
    return Repeats.from_json(start.repeats) if start else Repeats()


def _is_repeat(repeats: Repeats, message: Message) -> bool:
    return repeats.is_repeat(
        message.source_partition, message.source_offset, message.client_id, message.filter
    )


def _decode_wanted(
    batch: list[KafkaMessage], keys: set[bytes], wanted: Container[str]
) -> Iterator[list[Message | Event]]:
    """Each record of the wanted clients. Their `keys` spare decoding those of all others."""
    for key, message in zip(map(KafkaMessage.key, batch), batch, strict=True):
        is_wanted = key in keys or (key and not key[0] and not keys.isdisjoint(key.split(LIST_SEPARATOR)))
        if not is_wanted:
            continue
        if own := [record for record in _decode(message, wanted) if record.client_id in wanted]:
            yield own


def _with_pauses[Item](items: Iterator[Item]) -> Iterator[Item]:
    """For long work in a thread. Others would wait a whole switch interval after each of their system calls."""
    for count, item in enumerate(items, 1):
        yield item
        if count % _STEP == 0:
            time.sleep(_PAUSE)


def _decode(message: KafkaMessage, wanted: Container[str]) -> Sequence[Message | Event]:
    try:
        return decode_record(message, wanted)
    except RecordError:
        return ()  # the forwarder's cursor counts it
