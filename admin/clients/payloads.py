"""Reads complete retained messages from Kafka by offset."""

from __future__ import annotations

from typing import Protocol

from admin.clients.errors import NotFoundError, NotReadyError
from admin.clients.retained import Place
from contracts import retained_record
from contracts.kafka_topics import KafkaTopics
from contracts.publish_record import PublishRecord
from kafkaio import Kafka, KafkaException
from kafkaio.ranges import RangeReader
from kafkaio.records import record_headers
from sluicemq.formats.errors import RecordError


class PayloadReader(Protocol):
    """The interface of `Payloads`."""

    def read(self, topic: str, place: Place) -> PublishRecord:
        """Read a topic's retained message. Blocking."""


class Payloads:
    """Reads retained messages from Kafka. Thread-safe."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._kafka, self._topic = kafka, topics.retained

    def read(self, topic: str, place: Place) -> PublishRecord:
        """Read the retained message at a partition and offset.

        Raises:
            NotReadyError: Kafka is unavailable.
            NotFoundError: The message has just been replaced.
        """
        try:
            ranges = RangeReader(self._kafka)
            found = ranges.at(self._topic, place.partition, [place.offset])
        except KafkaException as error:
            raise NotReadyError(f"Kafka at {self._kafka} is unavailable: {error}") from error
        try:
            message = found[place.offset]
            record = retained_record.decode(message.key(), message.value(), record_headers(message)).record
        except (KeyError, RecordError):
            raise NotFoundError(f"the retained message on {topic!r} is being replaced: try again") from None
        return record
