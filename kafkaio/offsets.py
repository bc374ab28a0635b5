"""Offset queries."""

from __future__ import annotations

import time

from confluent_kafka import Consumer, KafkaException, TopicPartition

from kafkaio.clients import START_TIMEOUT, new_consumer
from kafkaio.connection import Kafka
from kafkaio.errors import KafkaNotReadyError


def first_ends(kafka: Kafka, topic: str, partitions: int) -> dict[int, int]:
    """As `end_offsets`, for who starts: what was just made, or led elsewhere a moment ago, may take a while to answer.

    Raises:
        KafkaNotReadyError: It does not.
    """
    patience = time.monotonic() + START_TIMEOUT
    while True:
        # A new one each time: it would go on believing what it learnt.
        consumer = new_consumer(kafka)
        try:
            return end_offsets(consumer, topic, partitions, START_TIMEOUT)
        except KafkaException as error:
            if time.monotonic() > patience:
                raise KafkaNotReadyError(
                    f"Kafka at {kafka} does not tell where {topic} ends: {error.args[0].str()}"
                ) from None
            time.sleep(0.1)
        finally:
            consumer.close()


def end_offsets(consumer: Consumer, topic: str, partitions: int, timeout: float) -> dict[int, int]:
    """The end offset of each partition, in one request: where the next record will stand.

    Raises:
        KafkaException: Kafka did not answer in time.
    """
    # offsets_for_times passes the logical offset on as the timestamp, and -1 asks a broker for its latest.
    latest = [TopicPartition(topic, partition, -1) for partition in range(partitions)]
    ends = {}
    for found in consumer.offsets_for_times(latest, timeout=timeout):
        if found.error is not None:
            raise KafkaException(found.error)
        ends[found.partition] = found.offset
    return ends
