"""Follows `tbmq.client.subscriptions` for a coordinator and its edges.

A publish waits until the tail has reached the log's end. Every acknowledged subscription is then in the router's table
or among the pending routes (I2).
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable

from coordinator.context import CoordinatorContext
from coordinator.subscriptions.baseline import Baseline, read_baseline
from coordinator.subscriptions.locations import Location
from coordinator.subscriptions.requests import SubscriptionRequests
from coordinator.subscriptions.state import SubscriptionState, compact_subscriptions, stamp_of
from coordinator.subscriptions.table_requests import TableRequests
from coordinator.subscriptions.tombstones import RecentTombstones
from coordinator.subscriptions.view import SubscriptionView
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.barrier import LogBarrier
from sluicemq.kafka_io.records import position_of
from sluicemq.kafka_io.tail import LogTail


class SubscriptionService:
    """Create it in the event loop; then `load` and `start` it."""

    def __init__(self, context: CoordinatorContext) -> None:
        self._context = context
        self._kafka = context.kafka
        self._topic = context.topics.subscriptions
        self._state = SubscriptionState(context.counters, context.lists)
        self.partitions = context.partitions[self._topic]
        self.pending = self._state.pending
        self.groups = self._state.groups
        self.tombstones = RecentTombstones()
        starts = dict.fromkeys(range(self.partitions), 0)
        self.tail = LogTail(context.reader, self._topic, starts, self._take, compact_subscriptions)
        self._barrier = LogBarrier(self._kafka, self._topic, self.partitions, self.tail, _call_each)
        self._table_requests = TableRequests(self._kafka, context.topics.router, self.pending)
        self._requests = SubscriptionRequests(
            context.services, context.logs, self._state, self._barrier.enter, self._table_requests.request
        )

    @property
    def baseline(self) -> Baseline:
        """What `load` has left out. No message may be published before a fence for it."""
        return self._state.baseline

    async def load(self) -> None:
        """Read the log up to its end; raises `KafkaNotReadyError`."""
        self._state.baseline = await asyncio.to_thread(
            read_baseline, self._kafka, self._context.topics, self._context.node, self.partitions
        )
        await self.tail.load()
        for partition, position in self.tail.positions.items():  # loading leaves out superseded records
            self.pending.advance(partition, position)
        self.pending.snapshot()

    def start(self) -> None:
        """Follow the log."""
        self.tail.start()

    async def stop(self) -> None:
        """Stop reading; waiting queries are not answered."""
        self._barrier.stop()
        self._table_requests.stop()
        await asyncio.to_thread(self.tail.stop)

    def view(self, is_stopping: Callable[[], bool]) -> SubscriptionView:
        """A view for one thread. Call it in the event loop."""
        return SubscriptionView(
            self._kafka, self._topic, self.partitions, self.tail, self.groups, is_stopping
        )

    def is_clean_at(self, node: str, key: bytes) -> bool:
        """Whether a key holds a clean session's subscription at a node. Any thread may call it, after `catch_up`."""
        return self._state.locations.get(key) == Location(node, is_clean=True)

    def _take(self, records: list[Message]) -> None:
        lost = defaultdict(list)
        for record in records:
            key = record.key() or b""
            value = record.value()
            if value is None:
                self.tombstones.add(key)
            if (node := self._state.apply(*position_of(record), key, value, stamp_of(record))) is not None:
                lost[node].append(key)
        self.pending.snapshot()  # before the tail's positions let a thread pass the barrier
        for node, keys in lost.items():
            self._requests.contradicted(node, keys)


def _call_each(callbacks: list[Callable[[], None]]) -> None:
    for callback in callbacks:
        callback()
