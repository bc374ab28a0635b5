"""Tells an edge where its sessions' queues end, once the router has written all earlier publishes to them."""

import asyncio
from functools import partial

from coordinator.context import CoordinatorContext
from coordinator.retained.routed_barrier import RoutedBarrier, Waiter
from coordinator.services import Answer, Peer
from sluicemq.contracts.link.queue_ends import AwaitQueues, QueueEnds
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.telemetry.background import watched


class RoutedQueues:
    """Answers `AwaitQueues`."""

    def __init__(self, context: CoordinatorContext) -> None:
        self._context = context
        # Separate, so that an APPLICATION's unavailable topic holds up no DEVICE.
        self._devices = RoutedBarrier(context.kafka, context.topics)
        self._applications = RoutedBarrier(context.kafka, context.topics)
        self._tasks: set[asyncio.Task[None]] = set()
        context.services.on_query(AwaitQueues, self._begin)

    async def stop(self) -> None:
        """Cancel the pending queries."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(self._devices.stop(), self._applications.stop())

    def _begin(self, _peer: Peer, query: AwaitQueues, answer: Answer) -> None:
        task = watched(asyncio.create_task(self._answer(query, answer)))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _answer(self, query: AwaitQueues, answer: Answer) -> None:
        topics = self._context.topics
        barrier = self._applications if query.applications else self._devices
        queues = [(topics.application(client_id), 0) for client_id in query.applications]
        queues = queues or self._partitions_of(topics.persisted)
        publishes = self._partitions_of(topics.publishes)

        passed = {log: asyncio.Event() for log, _ in queues}
        for log, event in passed.items():
            barrier.enter(Waiter(log, event.set, is_wanted=lambda: True))
        for event in passed.values():
            await event.wait()

        read_ends = partial(Offsets(self._context.kafka, committed=False).ends_of, [*queues, *publishes])
        try:
            ends = await asyncio.to_thread(read_ends)
        except KafkaException, KafkaIOError:
            answer(QueueEnds(()))
        else:
            answer(QueueEnds(tuple(ends[key] for key in queues), tuple(ends[key] for key in publishes)))

    def _partitions_of(self, topic: str) -> list[tuple[str, int]]:
        return [(topic, number) for number in range(self._context.partitions[topic])]
