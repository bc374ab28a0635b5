"""Timeouts with which Spark's Java clients wait for a slow broker, and still leave a frozen one (I17)."""

from __future__ import annotations

from sluicemq.kafka_config.connection import Kafka, resolve
from sluicemq.kafka_config.timeouts import CONNECT_ROUND_TRIPS, round_trip

_OFFSET_ROUND_TRIPS = CONNECT_ROUND_TRIPS + 4  # a new admin client connects, then sends four requests
_ELECTION_SECONDS = 15.0  # Kafka's 9 s, and the time to learn of the new leader


def failover_options(kafka: Kafka) -> dict[str, str]:
    """Options for a source or a sink, in addition to `spark_options`.

    They do not depend on the measured round trip, because Spark shares a producer only among equal options.

    A Java client sends its metadata requests to a broker that it is connected or connecting to. A consumer that only
    knows a frozen leader can therefore lose one request and one connection attempt before it asks another broker. By
    default each gets 7.5 s: enough for a fetch behind two other requests, if each answer takes 2 s.
    """
    timeout_ms = resolve(kafka).timeout_ms
    attempt_ms = max(1_000, timeout_ms * 3 // 4)  # must exceed the 500 ms that an idle fetch waits
    return {
        "kafka.request.timeout.ms": str(attempt_ms),
        "kafka.socket.connection.setup.timeout.ms": str(attempt_ms),
        # The client doubles the limit after each attempt that exceeds it.
        "kafka.socket.connection.setup.timeout.max.ms": str(4 * attempt_ms),
        # Metadata must be retried sooner than the connection. Otherwise the client is already reconnecting to the
        # frozen leader each time, and waits for that connection instead of asking another broker.
        "kafka.retry.backoff.max.ms": "100",
        "kafka.reconnect.backoff.ms": "500",
        "kafka.reconnect.backoff.max.ms": "1000",
        # A frozen broker cannot answer NOT_LEADER_OR_FOLLOWER, so only a refresh finds its successor. Each one holds
        # up the records on its connection for a round trip.
        "kafka.metadata.max.age.ms": "5000",
        "kafka.connections.max.idle.ms": str(resolve(kafka).idle_ms),
    }


def reading_options(kafka: Kafka) -> dict[str, str]:
    """`failover_options` for a source whose query starts now."""
    measured = round_trip(kafka)
    connection = resolve(kafka)
    # The driver's offset query waits this long for a frozen leader, and only Spark's retry finds the new one. That
    # retry makes a new client. Micro-batch tasks use the same timeout without a retry.
    seconds = max(_ELECTION_SECONDS, measured.patience(_OFFSET_ROUND_TRIPS))
    return failover_options(kafka) | {
        "kafka.default.api.timeout.ms": str(round(1_000 * seconds)),
        # Closes the connection that a client has bootstrapped from, which otherwise stays for minutes.
        "kafka.connections.max.idle.ms": str(min(max(10_000, connection.timeout_ms), connection.idle_ms)),
    }
