"""Creates and describes topics."""

from __future__ import annotations

import time
from collections.abc import Iterable
from concurrent.futures import wait

from confluent_kafka import KafkaException
from confluent_kafka.cimpl import NewTopic

from contracts.kafka_topics import (
    DEFAULT_PREFIX,
    KafkaTopic,
)
from kafkaio.clients import START_TIMEOUT, new_admin
from kafkaio.connection import Kafka
from kafkaio.errors import KafkaNotReadyError

_TELL = 0.5  # seconds after which it is told that Kafka does not answer yet
_TOPIC_APPEARS = 3.0  # seconds until a broker knows a topic that another, or it itself, has just made


def partition_count(kafka: Kafka, topic: str) -> int:
    """How many partitions a Kafka topic has.

    Raises:
        KafkaNotReadyError: Kafka does not answer, or has no such topic.
    """
    patience = time.monotonic() + _TOPIC_APPEARS
    while True:
        admin = new_admin(kafka)
        try:
            found = admin.list_topics(topic, timeout=START_TIMEOUT).topics[topic]
        except KafkaException as error:
            raise KafkaNotReadyError(f"Kafka at {kafka} does not answer: {error.args[0].str()}") from None
        if found.error is None:
            return len(found.partitions)
        if time.monotonic() > patience:
            prefix = topic.partition(".")[0]
            own_prefix = "" if prefix == DEFAULT_PREFIX else f" --topic-prefix {prefix}"
            raise KafkaNotReadyError(
                f"Kafka at {kafka} has no topic {topic}: run `sluicemq topics create --kafka {kafka}{own_prefix}`, "
                "which makes all that are missing, as after an upgrade, and leaves the others alone"
            )
        time.sleep(0.1)


def create_topics(kafka: Kafka, topics: Iterable[KafkaTopic], replication: int = -1) -> None:
    """Create the topics that are not there yet, with the cluster's default replication.

    Raises:
        KafkaNotReadyError: Kafka does not answer, or refuses.
    """
    admin = new_admin(kafka, logged=True)
    wanted = [
        NewTopic(t.name, t.partitions, replication_factor=replication, config=dict(t.config)) for t in topics
    ]
    for name, created in admin.create_topics(wanted, request_timeout=START_TIMEOUT).items():
        while not wait([created], timeout=_TELL).done:
            admin.poll(0)  # says why it takes so long
        try:
            created.result()
        except KafkaException as error:
            if error.args[0].name() != "TOPIC_ALREADY_EXISTS":
                raise KafkaNotReadyError(
                    f"Kafka at {kafka} did not create {name}: {error.args[0].str()}"
                ) from None
