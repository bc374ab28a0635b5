"""Reads of `tbmq.msg.persisted` behind a forwarder's cursor."""

from __future__ import annotations

import asyncio
from array import array
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import chain
from threading import Event as Flag

from contracts.client_offsets import client_offsets
from contracts.overflow import Overflow
from contracts.persisted_log import Position, Repeats, has_offset, is_shared, unfinished_in
from contracts.persisted_record import LIST_SEPARATOR, Event, EventKind, Message, encode_key, memory_of
from coordinator.forwarding.backlog import Backlog
from coordinator.forwarding.cursor import decode_record
from kafkaio import Kafka
from kafkaio import Message as KafkaMessage
from kafkaio.batches import offset_of
from kafkaio.offsets import Offsets
from kafkaio.ranges import RangeReader
from sluicemq.formats.errors import RecordError

_SCAN_BYTES = 8 << 20  # bounds the memory and the duration of one scan
_FOLLOWED = 5_000  # records that are decoded before the caller can stop
_REPLAYED = (
    100_000  # records of one partition; a router saves its position about every 5 s, and repeats the rest
)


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

    def complete(self, partition: int, backlogs: Mapping[str, Backlog], end: int) -> None:
        """Apply each client's records from its stored position up to `end`, deduplicated; raises `KafkaException`."""
        views: dict[int, Repeats] = {}
        for backlog in backlogs.values():
            # A stored position has only its own client's deduplication state, so merge those at the same offset.
            views.setdefault(_begin(backlog.position), Repeats()).include(_repeats(backlog.position))
        logged = self._ranges.records(self._topic, partition, min(views, default=end), end)
        for record in (one for message in logged for one in _decode(message, backlogs)):
            for begin, repeats in views.items():
                if record.offset < begin or (isinstance(record, Message) and _is_repeat(repeats, record)):
                    continue
                if (own := backlogs.get(record.client_id)) is not None and _begin(own.position) == begin:
                    own.take(record)
        for client_id, backlog in backlogs.items():
            backlog.deduplication = client_offsets(views[_begin(backlog.position)], client_id)

    def scan(
        self, partition: int, clients: Iterable[str], offsets: range, limit: int
    ) -> tuple[dict[str, list[Message | Event]], int]:
        """About `limit` of these clients' records, with duplicates, and the offset reached; raises `KafkaException`."""
        wanted = set(clients)
        keys, room = set(map(encode_key, wanted)), _SCAN_BYTES
        found: dict[str, list[Message | Event]] = {}
        for message in self._ranges.records(self._topic, partition, offsets.start, offsets.stop):
            key, own = message.key() or b"", []
            if key in keys or (key[:1] == LIST_SEPARATOR and not keys.isdisjoint(key.split(LIST_SEPARATOR))):
                own = [one for one in _decode(message, wanted) if one.client_id in wanted]
            for record in own:
                found.setdefault(record.client_id, []).append(record)
            limit -= len(own)
            room -= memory_of(own) if own else len(key) + len(message.value() or b"")
            if room <= 0 or limit <= 0:
                return found, offset_of(message) + 1
        return found, offsets.stop

    def follow(
        self, partition: int, key: str, start: int, end: int | None = None
    ) -> Iterator[Message | Event]:
        """One client's records, with duplicates, by default up to the log's end; raises `KafkaException`."""
        return self.follow_all(partition, [key], start, end)

    def follow_all(
        self, partition: int, keys: Sequence[str], start: int, end: int | None = None
    ) -> Iterator[Message | Event]:
        """The same for several clients in one pass. Only each one's records are in order."""
        end = self.end(partition) if end is None else end
        while start < end:
            found, start = self.scan(partition, keys, range(max(start, 0), end), _FOLLOWED)
            yield from chain.from_iterable(found.values())

    async def unfinished(
        self,
        partition: int,
        key: str,
        offsets: range,
        is_wanted: Callable[[Message], bool],
        end: int | None = None,
    ) -> Sequence[int]:
        """Where a client has unfinished messages of a kind within `offsets`, as of `end`; raises `KafkaException`.

        It has its own thread, so that a long read holds up no other client's backlog (I10).
        """
        if not offsets:
            return ()
        records = self.follow(partition, key, offsets.start, end)
        loop = asyncio.get_running_loop()
        found = await loop.run_in_executor(self._slow_thread, unfinished_in, records, offsets, is_wanted)
        if is_wanted is is_shared:  # dispatchers write each message once
            return found
        return await loop.run_in_executor(self._slow_thread, self._originals, partition, key, found)

    async def unsettled(self, partition: int, key: str, overflow: Overflow, end: int) -> Sequence[int]:
        """As `unfinished`, for an overflow's newest messages, which no forwarder has given up yet."""
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(self._slow_thread, self._unsettled, partition, key, overflow, end)

    def _unsettled(self, partition: int, key: str, overflow: Overflow, end: int) -> Sequence[int]:
        floor, span = overflow.first, _FOLLOWED

        def raising_floor(start: int) -> Iterator[Message | Event]:
            nonlocal floor
            for record in self.follow(partition, key, start, end):
                if isinstance(record, Event) and record.kind is EventKind.TRIMMED:
                    floor = max(floor, record.offsets[0])
                elif isinstance(record, Event) and record.kind is EventKind.DROPPED:
                    floor = max(floor, record.offsets[0] + 1)
                yield record

        while True:  # backwards, because an overflow can span days of the log
            offsets = range(max(overflow.first, overflow.last - span), overflow.last + 1)
            found = unfinished_in(raising_floor(offsets.start), offsets, lambda _: True)
            if offsets.start <= floor:
                return self._originals(partition, key, [offset for offset in found if offset >= floor])
            span *= 4

    def _originals(self, partition: int, key: str, offsets: Sequence[int]) -> Sequence[int]:
        """Those of a search's results that repeat no message from before the search's start."""
        span = _FOLLOWED
        while offsets:
            originals, is_certain = _originals_in(
                self.follow(partition, key, offsets[0] - span, offsets[-1] + 1), offsets
            )
            if is_certain or span >= min(offsets[0], _REPLAYED):
                return originals
            span = _REPLAYED
        return ()

    def cancel(self) -> None:
        """Make current and later reads raise `KafkaException`; any thread may call it."""
        self._stopping.set()

    def stop(self) -> None:
        """End the threads."""
        self._stopping.set()
        for thread in (self.thread, self._slow_thread):
            thread.shutdown(wait=True, cancel_futures=True)


def _originals_in(records: Iterable[Message | Event], offsets: Sequence[int]) -> tuple[Sequence[int], bool]:
    """Also whether that is certain: each source has an earlier message that was acknowledged, and so is original."""
    originals, repeats = array("Q"), Repeats()
    earlier: dict[int, int] = {}
    sources, acknowledged = set[int](), set[int]()
    for record in records:
        if isinstance(record, Event):
            if record.kind is EventKind.ACKED:
                acknowledged.update(earlier.pop(at) for at in record.offsets if at in earlier)
        elif not _is_repeat(repeats, record):
            if record.offset < offsets[0]:
                earlier[record.offset] = record.source_partition
            elif has_offset(offsets, record.offset):
                originals.append(record.offset)
                sources.add(record.source_partition)
    return originals, sources <= acknowledged


def _begin(start: Position | None) -> int:
    return start.next_offset if start else 0


def _repeats(start: Position | None) -> Repeats:
    return Repeats.from_json(start.repeats) if start else Repeats()


def _is_repeat(repeats: Repeats, message: Message) -> bool:
    return repeats.is_repeat(
        message.source_partition, message.source_offset, message.client_id, message.filter
    )


def _decode(message: KafkaMessage, wanted: Container[str]) -> Sequence[Message | Event]:
    try:
        return decode_record(message, wanted)
    except RecordError:
        return ()  # the forwarder's cursor counts it
