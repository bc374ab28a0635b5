"""Timeouts with which Spark's Java clients leave a frozen broker as soon as Kafka has replaced it."""

from __future__ import annotations

from kafkaio.connection import Kafka, resolve


def failover_options(kafka: Kafka) -> dict[str, str]:
    """Options for a source or a sink, in addition to `spark_options`.

    A Java client sends its metadata requests to a broker that it is connected or connecting to. A consumer that only
    knows a frozen leader can therefore lose one request and one connection attempt before it asks another broker. By
    default each gets 3 s, so both fit into the 9 s after which Kafka elects a new leader.
    """
    timeout_ms = resolve(kafka).timeout_ms
    attempt_ms = max(1_000, timeout_ms * 3 // 5)  # must exceed the 500 ms that an idle fetch waits
    return {
        "kafka.request.timeout.ms": str(attempt_ms),
        "kafka.socket.connection.setup.timeout.ms": str(attempt_ms),
        "kafka.socket.connection.setup.timeout.max.ms": str(2 * attempt_ms),
        # Metadata must be retried sooner than the connection. Otherwise the client is already reconnecting to the
        # frozen leader each time, and waits for that connection instead of asking another broker.
        "kafka.retry.backoff.max.ms": "100",
        "kafka.reconnect.backoff.ms": "500",
        "kafka.reconnect.backoff.max.ms": "1000",
        # A frozen broker cannot answer NOT_LEADER_OR_FOLLOWER, so only a refresh finds its successor.
        "kafka.metadata.max.age.ms": "2000",
    }
