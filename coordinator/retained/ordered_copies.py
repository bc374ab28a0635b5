"""Queues copies behind the live messages of their topics that may be on their way to a persistent session (I9).

Such a copy would otherwise overtake older values that the router has yet to write, and that the client must get.
The SUBACK waits for it, because only the session's log would outlast this coordinator.
"""

import asyncio
from collections.abc import Callable

from coordinator.retained.cursor import RetainedCursor
from coordinator.retained.queued_copies import QueuedCopies
from coordinator.retained.routed_barrier import RoutedBarrier, Waiter
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.retained import ReadRetained
from sluicemq.contracts.retained_view import Retained
from sluicemq.kafka_io import Kafka

_PATIENCE = 1.0  # seconds without an answer, after which the router's stored position may cover the values


class OrderedCopies:
    """A value that the router is known to have passed is queued at once."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, queued: QueuedCopies) -> None:
        self._topics = topics
        self._queued = queued
        # Separate, so that an APPLICATION's unavailable topic holds up no DEVICE.
        self._devices = RoutedBarrier(kafka, topics)
        self._applications = RoutedBarrier(kafka, topics)

    def add(self, query: ReadRetained, cursor: RetainedCursor, done: Callable[[int], None]) -> None:
        """As `QueuedCopies.add`."""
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
        barrier, log = self._barrier_of(query)
        is_waiting = True

        def resume(*, has_passed_all: bool) -> None:
            nonlocal is_waiting
            if is_waiting:
                is_waiting = False
                timer.cancel()
                cursor.skip_replaced()  # a later SUBSCRIBE may have queued a newer value meanwhile
                (self._queued if has_passed_all else self).add(query, cursor, done)

        def look_at_position() -> None:
            barrier.read_position(lambda: resume(has_passed_all=False))

        timer = asyncio.get_running_loop().call_later(_PATIENCE, look_at_position)
        barrier.enter(Waiter(log, lambda: resume(has_passed_all=True), lambda: is_waiting))
