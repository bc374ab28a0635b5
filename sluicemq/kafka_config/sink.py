"""The options with which Spark's Kafka sink writes messages."""

from __future__ import annotations

from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.spark import spark_options
from sluicemq.kafka_config.spark_timeouts import failover_options

DEFAULT_RECORD_BYTES = 1 << 20
"""What a Kafka topic with default settings accepts."""
_BATCH_BYTES = 16_384  # the producer's default


def sink_options(kafka: Kafka, record_limit: int = DEFAULT_RECORD_BYTES) -> dict[str, str]:
    """All but the topic. `record_limit` is the lowest `max.message.bytes` of the topics that it writes."""
    return {
        **spark_options(kafka),
        **failover_options(kafka),
        "kafka.acks": "all",
        "kafka.enable.idempotence": "true",  # the producer's own retries neither duplicate nor reorder
        "kafka.max.request.size": str(LARGEST_RECORD_BYTES),
        # The limit applies to batches, and the producer never splits a rejected one below this size.
        "kafka.batch.size": str(min(_BATCH_BYTES, record_limit // 2)),
    }
