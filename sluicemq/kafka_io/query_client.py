"""The client for metadata and offsets. It is an admin client, because a consumer serves one thread at a time.

It asks for offsets only once it has looked up every leader. Otherwise librdkafka 2.16 waits for the metadata itself,
and frees that operation twice if an answer arrives during the call.
"""

import time
from collections.abc import Collection
from concurrent.futures import Future
from typing import Any

from confluent_kafka import IsolationLevel, TopicPartition
from confluent_kafka.admin import OffsetSpec, TopicMetadata  # type: ignore[attr-defined]

from sluicemq.kafka_config.connection import KafkaConnection
from sluicemq.kafka_io.clients import new_admin
from sluicemq.telemetry.addresses import address_text

Partition = tuple[str, int]
"""A Kafka topic and a partition number."""
Topics = dict[str, TopicMetadata]
Answers = dict[TopicPartition, Future[Any]]
LATEST, EARLIEST = -1, -2
"""The reserved timestamps of a ListOffsets request."""

_SPECS = {LATEST: OffsetSpec.latest(), EARLIEST: OffsetSpec.earliest()}  # type: ignore[no-untyped-call]
_TRUSTED = 600.0  # seconds for which a leader counts as known; below metadata.max.age.ms


class QueryClient:
    """Any thread may use it."""

    def __init__(self, connection: KafkaConnection) -> None:
        self._seconds = connection.timeout_ms / 1_000
        self.brokers: dict[int, str] = {}
        """The addresses of the running brokers by id, as last looked up."""
        self._leaders: dict[str, tuple[float, dict[int, int]]] = {}
        """By topic: when it was looked up, and the leader of each partition."""
        leaders = self._leaders
        settings = {
            "topic.metadata.refresh.interval.ms": -1,  # it would refresh every topic that it was ever asked about
            "error_cb": lambda _: leaders.clear(),  # after a disconnect, librdkafka refreshes them by itself
        }
        self._admin = new_admin(connection, settings, logged=True)

    def topics(self, only: str | None, seconds: float) -> Topics:
        """The metadata of one topic or of all, in one request; raises `KafkaException`."""
        try:
            found = self._admin.list_topics(only, timeout=seconds)
        finally:
            self._admin.poll(0)  # also logs why connections fail
        self.brokers = {broker.id: _address(broker) for broker in found.brokers.values()}
        now = time.monotonic()
        for name in self._leaders.copy().keys() - found.topics.keys() if only is None else ():
            self._leaders.pop(name, None)
        for name, topic in found.topics.items():
            partitions = topic.partitions if topic.error is None else {}
            self._leaders[name] = now, {number: partition.leader for number, partition in partitions.items()}
        return found.topics

    def leaders(self, partitions: Collection[Partition]) -> list[int] | None:
        """The brokers that lead these partitions, as last looked up; None unless all are known and running."""
        oldest = time.monotonic() - _TRUSTED
        found = []
        for topic, number in partitions:
            at, leaders = self._leaders.get(topic, (oldest, {}))
            if at <= oldest or leaders.get(number) not in self.brokers:
                return None
            found.append(leaders[number])
        return found

    def list_offsets(
        self, partitions: Collection[Partition], timestamp: int, *, committed: bool
    ) -> Answers | None:
        """Send a request to each leader; None if `leaders` are not known."""
        spec = _SPECS.get(timestamp) or OffsetSpec.for_timestamp(timestamp)
        wanted = {TopicPartition(*partition): spec for partition in partitions}
        isolation = IsolationLevel.READ_COMMITTED if committed else IsolationLevel.READ_UNCOMMITTED
        self._admin.poll(0)
        if self.leaders(partitions) is None:
            return None
        return self._admin.list_offsets(wanted, isolation_level=isolation, request_timeout=self._seconds)


def _address(broker: Any) -> str:
    return address_text(broker.host, broker.port)
