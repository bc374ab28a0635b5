"""Creates APPLICATIONs' Kafka topics and looks up their end offsets. Concurrent queries share Kafka requests."""

import asyncio
from collections.abc import Collection, Mapping
from contextlib import suppress

from coordinator.forwarding.introductions import Introductions
from coordinator.services import Answer, Peer, Services
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.application_topics import ApplicationTopicOpened, OpenApplicationTopic
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.gaps import report_gap
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.topics import create_topics
from sluicemq.telemetry.background import watched
from sluicemq.telemetry.counters import Counters

_BATCH = 500  # topics in one request
_EXISTING = 1.0  # seconds before a topic without an end offset is suspected to be deleted


class ApplicationTopics:
    """Answers `OpenApplicationTopic`."""

    def __init__(
        self,
        services: Services,
        kafka: Kafka,
        topics: KafkaTopics,
        properties: Mapping[str, str],
        counters: Counters,
    ) -> None:
        self._kafka = kafka
        self._topics = topics
        self._properties = properties
        self._counters = counters
        self._introductions = Introductions(kafka, topics)
        self._waiting: list[tuple[OpenApplicationTopic, Answer]] = []
        self._task: asyncio.Task[None] | None = None
        services.on_query(OpenApplicationTopic, self._enqueue)

    def stop(self) -> None:
        """Cancel the pending queries."""
        self._introductions.stop()
        if self._task is not None:
            self._task.cancel()

    def _enqueue(self, _peer: Peer, query: OpenApplicationTopic, answer: Answer) -> None:
        self._waiting.append((query, answer))
        if self._task is None or self._task.done():
            self._task = watched(asyncio.create_task(self._answer()))

    async def _answer(self) -> None:
        while self._waiting:
            batch = self._waiting[:_BATCH]
            self._waiting = self._waiting[_BATCH:]
            clients = {query.client_id for query, _ in batch}
            new = {query.client_id for query, _ in batch if query.is_new}
            try:
                ends = await asyncio.to_thread(self._ends, clients, new)
            except (KafkaException, KafkaIOError) as error:
                for _, answer in batch:
                    answer(ApplicationTopicOpened(error=str(error)))
            else:
                self._introductions.add(new)
                for query, answer in batch:
                    answer(ApplicationTopicOpened(ends[query.client_id]))
                floors = {wanted.client_id: wanted.floor for wanted, _ in batch if wanted.floor is not None}
                if behind := {name: floor for name, floor in floors.items() if floor < ends[name]}:
                    with suppress(KafkaException, KafkaIOError):
                        for name, count in (await asyncio.to_thread(self._deleted, behind)).items():
                            self._counters.drop("dropped_retention", name, count)

    def _deleted(self, floors: Mapping[str, int]) -> dict[str, int]:
        """How many records retention has deleted before these clients have read them."""
        owners = {(self._topics.application(client_id), 0): client_id for client_id in floors}
        starts = Offsets(self._kafka, timeout=_EXISTING).starts_of(owners)
        return {
            owners[topic_partition]: report_gap(*topic_partition, floors[owners[topic_partition]], start)
            for topic_partition, start in starts.items()
        }

    def _ends(self, clients: Collection[str], new: Collection[str]) -> dict[str, int]:
        self._create(new)
        try:
            return self._query(clients, _EXISTING)
        except KafkaException:
            self._create(clients)
            return self._query(clients, None)

    def _create(self, clients: Collection[str]) -> None:
        if clients:
            wanted = [self._topics.of_application(client_id, self._properties) for client_id in clients]
            create_topics(self._kafka, wanted)

    def _query(self, clients: Collection[str], seconds: float | None) -> dict[str, int]:
        owners = {(self._topics.application(client_id), 0): client_id for client_id in clients}
        # Past open transactions: a share dispatcher's commit returns before its markers are written.
        ends = Offsets(self._kafka, committed=False, timeout=seconds).ends_of(owners)
        return {owners[partition]: end for partition, end in ends.items()}
