"""Looks up how large a record each Kafka topic accepts."""

from collections.abc import Collection

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.record_sizes import RECORD_LIMIT, SEGMENT_LIMIT, required_record_bytes
from sluicemq.formats.message_topics import MAX_PACKET_BYTES, MAX_ROUTED_RECORD_BYTES
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.topics import list_topics, topic_setting, topics_command


def record_limits(kafka: Kafka, topics: Collection[str]) -> dict[str, int]:
    """The limit in bytes of each topic that exists and may be described; raises `KafkaNotReadyError`."""
    records, segments = (topic_setting(kafka, topics, name) for name in (RECORD_LIMIT, SEGMENT_LIMIT))
    return {topic: min(int(limit), int(segments.get(topic, limit))) for topic, limit in records.items()}


def record_limit(kafka: Kafka, topic: str) -> int:
    """The limit of one topic, or the default of routed records if it is unknown; raises `KafkaNotReadyError`."""
    return record_limits(kafka, [topic]).get(topic, MAX_ROUTED_RECORD_BYTES)


def check_packet_limit(kafka: Kafka, topics: KafkaTopics, packet_bytes: int) -> None:
    """Verify that every topic with messages, also of other nodes and of applications, allows a raised packet limit.

    Raises:
        KafkaNotReadyError: One does not, or Kafka does not answer.
    """
    if packet_bytes <= MAX_PACKET_BYTES:
        return
    names = sorted(name for name in list_topics(kafka) if name.startswith(f"{topics.prefix}."))
    limits = record_limits(kafka, names)
    for name in names:
        required = required_record_bytes(name, packet_bytes)
        if limits.get(name, 0) < required:
            found = (
                f"allows {limits[name]}" if name in limits else "cannot be described (grant DescribeConfigs)"
            )
            raise KafkaNotReadyError(
                f"NETTY_MAX_PAYLOAD_SIZE={packet_bytes} needs {RECORD_LIMIT} and {SEGMENT_LIMIT} of at least"
                f" {required}, but the Kafka topic {name} {found}: lower the setting, or run"
                f" `{topics_command('repair', kafka, topics.prefix)} --max-packet-size {packet_bytes}`"
            )
