"""Queues the copies of topics that a persistent session already receives, behind their live messages (I9).

Such a copy would otherwise overtake older values that the router has yet to write, and that the client must get.
"""

import asyncio
from collections.abc import Callable

from coordinator.retained.cursor import RetainedCursor
from coordinator.retained.queued_copies import QueuedCopies
from coordinator.retained.routed_barrier import RoutedBarrier, Waiter
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.retained import ReadRetained, filter_weight
from sluicemq.contracts.retained_view import Retained
from sluicemq.kafka_io import Kafka

_PATIENCE = 3.0  # seconds that a SUBACK waits: clients must be able to subscribe while no router runs
_MAX_OWED_FILTERS = 100_000  # bounds the memory of copies that follow their SUBACK; further SUBACKs wait


class OrderedCopies:
    """A value that the router is known to have passed is queued at once."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, queued: QueuedCopies) -> None:
        self._topics = topics
        self._queued = queued
        # Separate, so that an APPLICATION's unavailable topic holds up no DEVICE.
        self._devices = RoutedBarrier(kafka, topics)
        self._applications = RoutedBarrier(kafka, topics)
        self._owed = 0

    def add(self, query: ReadRetained, cursor: RetainedCursor, done: Callable[[int], None]) -> None:
        """As `QueuedCopies.add`. If the router does not answer, `done` is called before the remaining copies."""
        barrier, log = self._barrier_of(query)

        def is_due(retained: Retained) -> bool:
            return barrier.has_passed(log, retained.partition, retained.offset)

        def stopped(end: int) -> None:
            if cursor.is_done:
                done(end)
            else:
                self._await_router(query, cursor, lambda later: done(max(end, later)))

        self._queued.add(query, cursor, stopped, is_due)

    async def stop(self) -> None:
        """Abandon the copies that wait."""
        await asyncio.gather(self._devices.stop(), self._applications.stop())

    def _barrier_of(self, query: ReadRetained) -> tuple[RoutedBarrier, str]:
        if query.is_application:
            return self._applications, self._topics.application(query.client_id)
        return self._devices, self._topics.persisted

    def _await_router(self, query: ReadRetained, cursor: RetainedCursor, done: Callable[[int], None]) -> None:
        owed = 0

        def acknowledge_first() -> None:
            nonlocal owed
            if self._owed < _MAX_OWED_FILTERS and not cursor.is_done:
                owed = sum(filter_weight(wanted.filter) for wanted in query.filters)
                self._owed += owed
                done(0)

        def passed() -> None:
            timer.cancel()
            self._owed -= owed
            cursor.skip_replaced()  # a later SUBSCRIBE may have queued a newer value meanwhile
            self._queued.add(query, cursor, (lambda _: None) if owed else done)

        timer = asyncio.get_running_loop().call_later(_PATIENCE, acknowledge_first)
        barrier, log = self._barrier_of(query)
        barrier.enter(Waiter(log, passed, lambda: not cursor.is_done))
