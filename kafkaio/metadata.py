"""Queries for ids, settings and replica state that survive the loss of a broker."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass
from functools import partial
from typing import TypeVar

from confluent_kafka import TopicCollection
from confluent_kafka.admin import AdminClient, ConfigResource  # type: ignore[attr-defined]

from kafkaio.shared_clients import shared_clients
from sluicemq.kafka.connection import Kafka

_Result = TypeVar("_Result")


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
        found = self._retry(lambda admin, seconds: admin.describe_cluster(request_timeout=seconds).result())
        return str(found.cluster_id)

    def topic_id(self, topic: str) -> str:
        """The id of a topic in Kafka's URL-safe spelling. A recreated topic has a new one."""
        wanted = TopicCollection([topic])
        found = self._retry(
            lambda admin, seconds: admin.describe_topics(wanted, request_timeout=seconds)[topic].result()
        )
        return str(found.topic_id).replace("/", "_").replace("+", "-")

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
        clients, found = self._clients, {}
        for name, topic in clients.retry(
            partial(clients.topics, None), clients.round_trip.patience(0)
        ).items():
            counts = [
                (len(partition.isrs) if partition.leader >= 0 else 0, len(partition.replicas))
                for partition in topic.partitions.values()
            ]
            found[name] = Replicas(*min(counts, default=(0, 0)))
        return found

    def _retry(self, query: Callable[[AdminClient, float], _Result]) -> _Result:
        clients = self._clients
        return clients.retry(lambda seconds: query(clients.admin, seconds), clients.round_trip.patience(0))
