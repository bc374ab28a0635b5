"""The health checks of Kafka and the store."""

from __future__ import annotations

from contextlib import closing

from coordinator.monitoring.checks import STALLED_SECONDS, KafkaCheck, StoreCheck
from tests.kafkaio.mock_cluster import MockCluster


def test_kafka_acknowledges_nothing() -> None:
    """Then it need not be asked."""
    failure = KafkaCheck("127.0.0.1:1", ["t"], lambda: STALLED_SECONDS + 1)()
    assert failure is not None
    assert "acknowledges nothing" in failure.reason


def test_kafka_is_not_there() -> None:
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


def test_the_store_is_not_there() -> None:
    failure = StoreCheck("redis://127.0.0.1:1/0", "tbmq", "127.0.0.1:1", "t")()
    assert failure is not None
