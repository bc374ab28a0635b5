"""librdkafka settings for a slow or metered link. They trade a slower broker failover for little idle traffic."""

from __future__ import annotations

from typing import Any

from kafkaio import KafkaConnection


def producer_settings(kafka: KafkaConnection) -> dict[str, Any]:
    """Overrides for the uplink."""
    return _shared(kafka) | {"compression.type": kafka.compression or "lz4"}


def consumer_settings(kafka: KafkaConnection) -> dict[str, Any]:
    """Overrides for the downlinks. A fetch returns as soon as there is a record, however long it may wait."""
    return _shared(kafka) | {"fetch.wait.max.ms": 3_000, "queued.max.messages.kbytes": 8_192}


def _shared(kafka: KafkaConnection) -> dict[str, Any]:
    return {
        "socket.timeout.ms": max(kafka.timeout_ms, 20_000),  # a batch of 1 MB takes 16 s at 500 kbit/s
        "topic.metadata.refresh.interval.ms": 15_000,
    }
