"""Waits for newly created Kafka topics to become usable."""

import time
from collections.abc import Callable, Iterable

from confluent_kafka import Consumer, KafkaException, TopicPartition

from sluicemq.contracts.kafka_topics import KafkaTopic

TIMEOUT = 120.0
"""Seconds for Kafka, on a machine that is busy with other tests."""


def await_leaders(kafka: str, topics: Iterable[KafkaTopic]) -> None:
    """Wait until every partition has a leader."""
    _await(kafka, topics, lambda _end: True)


def await_empty(kafka: str, topic: KafkaTopic) -> None:
    """Wait until a recreated topic is empty; the deleted one can briefly remain visible."""
    _await(kafka, [topic], lambda end: end == 0)


def _await(kafka: str, topics: Iterable[KafkaTopic], is_there: Callable[[int], bool]) -> None:
    consumer = Consumer({"bootstrap.servers": kafka, "group.id": "tests", "log_level": 2})
    until = time.monotonic() + TIMEOUT
    places = [TopicPartition(topic.name, number) for topic in topics for number in range(topic.partitions)]
    for place in places:
        while True:
            try:
                _, end = consumer.get_watermark_offsets(place, timeout=5.0)
                if is_there(end):
                    break
            except KafkaException:
                pass
            assert time.monotonic() < until, f"{place.topic} is not there"
    consumer.close()
