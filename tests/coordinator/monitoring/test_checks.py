"""The health checks of Kafka and the store."""

from __future__ import annotations

from contextlib import closing

from coordinator.monitoring.checks import STALLED_SECONDS, KafkaCheck, StoreCheck
from tests.kafkaio.mock_cluster import MockCluster


def test_the_kafka_check_fails_when_writes_stall() -> None:
    """No query to Kafka is needed."""
    failure = KafkaCheck("127.0.0.1:1", ["t"], lambda: STALLED_SECONDS + 1)()
    assert failure is not None
    assert "acknowledges nothing" in failure.reason


def test_the_kafka_check_fails_when_unreachable() -> None:
    failure = KafkaCheck("127.0.0.1:1", ["t"], lambda: 0.0)()
    assert failure is not None
    assert "does not answer" in failure.reason


def test_a_topic_that_a_reader_needs_has_no_leader():
    with closing(MockCluster()) as brokers:
        brokers.create("shared")
        brokers.create("downlink")
        check = KafkaCheck(brokers.bootstrap, ["shared", "downlink"], lambda: 0.0)
        assert check() is None
        brokers.elect("downlink", -1)
        assert "downlink is unavailable" in check().reason


def test_the_store_check_fails_when_unreachable() -> None:
    failure = StoreCheck("redis://127.0.0.1:1/0", "tbmq", "127.0.0.1:1", "t")()
    assert failure is not None
