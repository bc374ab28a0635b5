"""The coordinator's part in delivery to persistent sessions. It owns the session store."""

import asyncio
from contextlib import ExitStack

from coordinator.context import CoordinatorContext
from coordinator.forwarding.application_topics import ApplicationTopics
from coordinator.forwarding.backlogs import Backlogs
from coordinator.forwarding.forwarder import Forwarder
from coordinator.forwarding.group import ForwarderRole, check_position
from coordinator.forwarding.outlets import Outlets
from coordinator.forwarding.queue_ends import RoutedQueues
from coordinator.forwarding.queue_starts import QueueStarts
from coordinator.forwarding.ranges import OffsetRangeReader
from coordinator.forwarding.relay import Relay
from coordinator.forwarding.writer import BestEffortWriter
from coordinator.subscriptions.groups import ShareGroups
from sluicemq.contracts.persisted_log import Repeats
from sluicemq.kafka_io.offsets import first_ends
from sluicemq.stores import open_store
from sluicemq.stores.port import Store
from sluicemq.telemetry.health import Failure


class ForwardingService:
    """Without a store it relays its edges' requests, but forwards no partition."""

    def __init__(self, context: CoordinatorContext, groups: ShareGroups) -> None:
        """Open the store, if one is configured.

        Raises:
            StoreUrlError, StoreUnavailableError: The store's URL is invalid, or it does not answer.
            KafkaNotReadyError: Kafka does not answer.
            OffsetsRewoundError: The store is ahead of the log.
        """
        topics = context.topics
        services = context.services
        self._kafka = context.kafka
        self._topic = topics.persisted
        self._partitions = context.partitions[topics.persisted]
        self._writer = BestEffortWriter(context.kafka, context.destinations)
        self._used_offsets: set[tuple[int, int]] = set()
        self._store: Store | None = None
        self._forwarder: Forwarder | None = None
        self._role: ForwarderRole | None = None
        if url := context.config.store:
            self._store = self._open_store(url, topics.prefix)
            self._forwarder = Forwarder(context, self._store, Outlets(topics, services, self._writer), groups)
            self._role = ForwarderRole(context, self._store, self._forwarder)
        self._relay = Relay(services, topics.of_attachments(self._partitions), self._writer, self._forwarder)
        self._queue_starts = QueueStarts(services, context.kafka, self._topic, self._partitions)
        self._application_topics = ApplicationTopics(
            services, context.kafka, topics, context.application_properties, context.counters
        )
        self._routed_queues = RoutedQueues(context)

    @property
    def has_store(self) -> bool:
        """Whether sessions can outlive their connections."""
        return self._store is not None

    def used_offsets(self) -> set[tuple[int, int]]:
        """The source partitions and offsets in the store's deduplication state at startup."""
        return self._used_offsets

    def open_backlogs(self) -> Backlogs | None:
        """A reader of queued messages, which the caller closes; None without a store."""
        if self._store is None:
            return None
        return Backlogs(self._store, OffsetRangeReader(self._kafka, self._topic), self._partitions)

    def failure(self) -> Failure | None:
        """Why forwarding is stalled, if it is; a `sluicemq.telemetry.health.Check`."""
        return self._role.worker.failure() if self._role else None

    def start(self) -> None:
        """Join the forwarders' group."""
        self._relay.start()
        if self._forwarder and self._role:
            self._forwarder.start()
            self._role.worker.start()

    async def stop(self) -> None:
        """Leave the group. The store stays open until `close`."""
        self._relay.stop()
        self._queue_starts.stop()
        self._application_topics.stop()
        await self._routed_queues.stop()
        if self._forwarder and self._role:
            await asyncio.to_thread(self._role.worker.stop)
            await self._forwarder.stop()
        self._writer.close()

    def close(self) -> None:
        """Close the store, after every user of `open_backlogs` has stopped."""
        if self._store is not None:
            self._store.close()

    def _open_store(self, url: str, prefix: str) -> Store:
        store = open_store(url, prefix=prefix)
        with ExitStack() as on_error:
            on_error.callback(store.close)
            positions = [store.partition_position(number) for number in range(self._partitions)]
            ends = first_ends(self._kafka, self._topic, self._partitions, committed=False)
            for number, stored in enumerate(positions):
                check_position(self._topic, number, stored, ends[number])
                if stored is not None:
                    self._used_offsets.update(Repeats.from_json(stored.repeats).highest.items())
            on_error.pop_all()
        return store
