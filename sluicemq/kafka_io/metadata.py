"""Queries for ids, settings and replica state that survive the loss of a broker."""

import logging
from collections.abc import Callable, Collection
from dataclasses import dataclass
from functools import cache, partial

from confluent_kafka import TopicCollection
from confluent_kafka.admin import AdminClient, ConfigResource, DescribeClusterResult  # type: ignore[attr-defined]

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.shared_clients import shared_clients

log = logging.getLogger(__name__)


NO_TOPIC_ID = "A" * 22
"""Zero, which a broker without topic ids reports."""


@dataclass(frozen=True)
class Replicas:
    """The state of a topic's weakest partition."""

    in_sync: int
    """0 if it has no leader."""
    assigned: int


class Metadata:
    """Methods block, raise `KafkaException`, and may be called from any thread."""

    def __init__(self, kafka: Kafka) -> None:
        self._clients = shared_clients(kafka)

    def cluster_id(self) -> str:
        """The id of the cluster."""
        return str(self._cluster().cluster_id)

    def racks(self) -> dict[int, str | None]:
        """By the id of each running broker."""
        return {node.id: node.rack for node in self._cluster().nodes}

    def topic_id(self, topic: str) -> str:
        """The id of a topic in Kafka's URL-safe spelling. A recreated topic has a new one."""
        return self.raw_topic_id(topic).replace("/", "_").replace("+", "-")

    def raw_topic_id(self, topic: str) -> str:
        """The same in librdkafka's spelling. It warns once if the cluster has no ids."""
        wanted = TopicCollection([topic])
        found = self._retry(
            lambda admin, seconds: admin.describe_topics(wanted, request_timeout=seconds)[topic].result()
        )
        if (id := str(found.topic_id)) == NO_TOPIC_ID:
            _warn_of_missing_ids(str(self._clients.connection))
        return id

    def setting(self, name: str, topics: Collection[str]) -> dict[str, str]:
        """One setting of several topics, by topic."""
        resources = [ConfigResource(ConfigResource.Type.TOPIC, topic) for topic in topics]

        def query(admin: AdminClient, seconds: float) -> dict[str, str]:
            futures = admin.describe_configs(resources, request_timeout=seconds)
            configs = {resource.name: future.result() for resource, future in futures.items()}
            return {topic: str(config[name].value) for topic, config in configs.items() if name in config}

        return self._retry(query) if resources else {}

    def replicas(self) -> dict[str, Replicas]:
        """The replica state of every topic."""
        clients = self._clients
        found = {}
        for name, topic in clients.retry(
            partial(clients.topics, None), clients.round_trip.patience(0)
        ).items():
            counts = [
                (len(partition.isrs) if partition.leader >= 0 else 0, len(partition.replicas))
                for partition in topic.partitions.values()
            ]
            found[name] = Replicas(*min(counts, default=(0, 0)))
        return found

    def _cluster(self) -> DescribeClusterResult:
        cluster: DescribeClusterResult = self._retry(
            lambda admin, seconds: admin.describe_cluster(request_timeout=seconds).result()
        )
        return cluster

    def _retry[Result](self, query: Callable[[AdminClient, float], Result]) -> Result:
        clients = self._clients
        return clients.retry(lambda seconds: query(clients.admin, seconds), clients.round_trip.patience(0))


@cache
def _warn_of_missing_ids(bootstrap: str) -> None:
    log.warning(
        "Kafka at %s assigns no topic ids, so messages are skipped if a topic is deleted and created again: upgrade it",
        bootstrap,
    )
