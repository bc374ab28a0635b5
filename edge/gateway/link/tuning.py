"""Kafka clients' settings for a slow or metered link. They trade a slower broker failover for little idle traffic."""

from collections.abc import Callable
from typing import Any

from edge.gateway.link.clock import ClusterClock
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.appender import Appender


def uplink_appender(
    kafka: KafkaConnection, on_fatal: Callable[[Exception], None] | None, clock: ClusterClock
) -> Appender:
    """The appender for an edge's uplink."""
    settings = _shared(kafka) | {"compression.type": kafka.compression or "lz4"}
    return Appender(
        kafka, on_fatal, LARGEST_RECORD_BYTES, settings, clock.record_timestamp, has_one_partition=True
    )


def consumer_settings(kafka: KafkaConnection) -> dict[str, Any]:
    """Overrides for the downlinks. A fetch returns as soon as there is a record, however long it may wait."""
    return _shared(kafka) | {"fetch.wait.max.ms": 3_000}


def _shared(kafka: KafkaConnection) -> dict[str, Any]:
    return {
        "socket.timeout.ms": max(kafka.timeout_ms, 20_000),  # a batch of 1 MB takes 16 s at 500 kbit/s
        "topic.metadata.refresh.interval.ms": 15_000,
    }
