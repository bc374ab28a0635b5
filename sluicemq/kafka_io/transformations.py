"""Tells the cluster which transformations exist (ADR 64)."""

from sluicemq.contracts import retained_record
from sluicemq.contracts.hooked_record import announcement
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.probe_record import PROBE_KEY
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.topics import create_topics, partition_count
from sluicemq.kafka_io.writing import driver_writer


def create_hooked_topic(kafka: Kafka, topics: KafkaTopics) -> None:
    """Create `tbmq.msg.hooked` if it is missing, partitioned like the inbox; raises `KafkaNotReadyError`."""
    create_topics(kafka, [topics.of_hooked(partition_count(kafka, topics.inbox))])


def announce_transformations(kafka: Kafka, topics: KafkaTopics, digest: str) -> None:
    """From its return on, no subscriber gets a retained value that lacks this digest; an empty one ends that.

    Raises:
        KafkaException: Kafka is unavailable.
    """
    writer = driver_writer(kafka)
    _, offset = writer.write(topics.publishes, PROBE_KEY.encode(), b"", partition=0)
    record = announcement(digest, offset)
    value = record.record.payload or None
    writer.write(
        topics.retained, record.topic.encode(), value, headers=retained_record.encode_headers(record)
    )
