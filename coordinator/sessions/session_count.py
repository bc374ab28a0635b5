"""Reads the other owners' session counts from the metadata of the group's offsets."""

from __future__ import annotations

from collections.abc import Collection

from contracts.session_census import Census, decode
from kafkaio import Kafka, TopicPartition
from kafkaio.clients import new_consumer
from sluicemq.kafka.timeouts import round_trip

_ANSWER = 2.0  # seconds; the owner's thread waits for it


class SessionCountReader:
    """For one thread."""

    def __init__(self, kafka: Kafka, group: str, topic: str, partitions: int) -> None:
        """Args: the owners' group and its topic."""
        # Not read_committed: a dead owner's open transaction must not delay every CONNECT.
        self._consumer = new_consumer(kafka, {"group.id": group, "isolation.level": "read_uncommitted"})
        self._topic, self._partitions = topic, partitions
        self._round_trip = round_trip(kafka)

    def read(self, without: Collection[int]) -> Census:
        """The session count of all partitions except these.

        Raises:
            KafkaException: Kafka does not answer.
        """
        places = [
            TopicPartition(self._topic, number) for number in range(self._partitions) if number not in without
        ]
        if not places:
            return Census()
        found = self._consumer.committed(places, timeout=self._round_trip.limit(_ANSWER))
        return sum((decode(place.metadata or "") for place in found), Census())

    def close(self) -> None:
        """Disconnect."""
        self._consumer.close()
