"""Reads the partitions of `tbmq.msg.persisted` that are assigned to this coordinator."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from coordinator.context import CoordinatorContext
from coordinator.forwarding import recent_records
from coordinator.forwarding.budget import QueueBudget
from coordinator.forwarding.cursor import PersistedLogCursor
from coordinator.forwarding.outlets import Outlets
from coordinator.forwarding.partition import ForwardedPartition
from coordinator.forwarding.ranges import OffsetRangeReader
from coordinator.forwarding.uplink_barrier import UplinkBarrier
from coordinator.subscriptions.groups import ShareGroups
from sluicemq.contracts.attachment_record import StreamUpdate
from sluicemq.contracts.persisted_log import Position
from sluicemq.contracts.persisted_record import LIST_SEPARATOR
from sluicemq.formats.headers import Headers
from sluicemq.kafka_config.errors import OffsetsRewoundError
from sluicemq.kafka_io import KafkaException, Message, TopicPartition
from sluicemq.kafka_io.batches import Batch, offset_of
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.reader import Change, LogReader
from sluicemq.stores.port import Store

_TICK = 0.5  # seconds between checks of the streams' timers
_UPLINK_ENDS = 1.0  # seconds for one attempt to get them, which holds a thread of the event loop's pool
_STEP_CLIENTS = 500  # a few milliseconds
_SETTINGS = {"fetch.wait.max.ms": 300}  # a new partition waits for the fetch in flight


@dataclass(eq=False)
class OwnershipTerm:
    """One period of owning a partition."""

    start: Position | None
    end: int
    """Where the cursor starts, and the log's end at the takeover."""
    next_offset: int
    """In `tbmq.client.attachments`."""


class _Owned(NamedTuple):
    tenure: OwnershipTerm
    partition: ForwardedPartition
    version: int
    """The reader's earlier batches belong to an earlier tenure."""


class Forwarder:
    """Runs in the event loop."""

    def __init__(
        self, context: CoordinatorContext, store: Store, outlets: Outlets, groups: ShareGroups
    ) -> None:
        self._groups = groups
        self._topic = context.topics.persisted
        self._counters = context.counters
        self._store = store
        self._outlets = outlets
        self._appender = context.appender
        self._recent_bytes = recent_records.MAX_BYTES // context.partitions[self._topic]
        self._budget = QueueBudget(context.config.delivery_buffer_bytes // 4)  # an edge has the rest
        self._pause = context.config.batch_delay
        self._loop = asyncio.get_running_loop()
        self._ranges = OffsetRangeReader(context.kafka, self._topic)
        offsets = Offsets(context.kafka, committed=False, timeout=_UPLINK_ENDS)
        self._new_barrier = partial(UplinkBarrier, context.leases, offsets, context.topics)
        self._reader = LogReader(
            context.kafka, self._topic, self._take, loop=self._loop, with_ends=True, overrides=_SETTINGS
        )
        self._owned: dict[int, _Owned] = {}
        self._listeners: list[Callable[[int], None]] = []
        self._tick_at = 0.0
        self.rebalanced_at = self._loop.time()
        """When partitions last began to move between forwarders."""

    def on_assigned(self, listener: Callable[[int], None]) -> None:
        """Call back with each partition that this forwarder takes over."""
        self._listeners.append(listener)

    def partition(self, number: int) -> ForwardedPartition | None:
        """A partition, if it is forwarded here."""
        return owned.partition if (owned := self._owned.get(number)) else None

    def rebalanced(self) -> None:
        """The forwarders' group has changed."""
        self.rebalanced_at = self._loop.time()

    def start(self) -> None:
        """Start the reader."""
        self._reader.start()

    async def stop(self) -> None:
        """Release all partitions and disconnect."""
        self.apply({}, {})
        await asyncio.gather(asyncio.to_thread(self._reader.stop), asyncio.to_thread(self._ranges.stop))

    def apply(
        self, tenures: Mapping[int, OwnershipTerm], updates: Mapping[int, Sequence[StreamUpdate]]
    ) -> None:
        """Adopt the current assignment, handle the edges' requests, and run the timers."""
        for number, owned in list(self._owned.items()):
            if tenures.get(number) is not owned.tenure:
                self._owned.pop(number).partition.close()
                self._reader.change(Change.REMOVE, TopicPartition(self._topic, number))
        for number in tenures.keys() - self._owned.keys():
            self._take_over(number, tenures[number])
        for number, received in updates.items():
            for update in received:
                self._owned[number].partition.update(update)
        if (now := self._loop.time()) >= self._tick_at:
            self._tick_at = now + _TICK
            for owned in self._owned.values():
                owned.partition.tick(now)

    def _take_over(self, number: int, tenure: OwnershipTerm) -> None:
        def append(key: bytes, value: bytes, headers: Headers) -> None:
            with suppress(BufferError, KafkaException):
                self._appender.append(self._topic, value, key, headers, lambda *_: None, number)

        cursor = PersistedLogCursor(number, tenure.start, self._counters, self._recent_bytes)
        partition = ForwardedPartition(
            cursor,
            self._store,
            self._ranges,
            self._outlets,
            tenure.end,
            append,
            self._budget,
            self._new_barrier(),
            self._pause,
            self._groups.has_receiver,
        )
        version = self._reader.change(Change.ADD, TopicPartition(self._topic, number, cursor.position))
        self._owned[number] = _Owned(tenure, partition, version)
        for listener in self._listeners:
            listener(number)

    def _take(self, batch: Batch) -> Iterator[None]:
        by_partition: defaultdict[int | None, list[Message]] = defaultdict(list)
        for record in batch.records:
            by_partition[record.partition()].append(record)
        for number, (_, partition, version) in list(self._owned.items()):
            records = by_partition[number]
            end = batch.ends.get((self._topic, number))
            if batch.version < version or (not records and end is None):
                continue
            position = max(end or 0, offset_of(records[-1]) + 1 if records else 0)
            if position < partition.cursor.position:
                raise OffsetsRewoundError(
                    f"{self._topic} partition {number} went back from offset {partition.cursor.position} to "
                    f"{position}: it was recreated or truncated. Restart to reload it."
                )
            for some, reached in _steps(records, position):
                if self.partition(number) is not partition:
                    break
                partition.take(some, reached)
                yield


def _steps(records: list[Message], end: int) -> Iterator[tuple[list[Message], int]]:
    """A partition's records in parts for about `_STEP_CLIENTS`, each with the position after it."""
    start = 0
    clients = 0
    for index, record in enumerate(records):
        if clients >= _STEP_CLIENTS:
            yield records[start:index], offset_of(record)
            start = index
            clients = 0
        clients += (record.key() or b"").count(LIST_SEPARATOR) or 1
    yield records[start:], end
