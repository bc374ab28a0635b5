"""The health checks of Kafka and the store."""

from contextlib import closing

import pytest

from coordinator.monitoring.checks import STALLED_SECONDS, KafkaCheck, StoreCheck
from sluicemq.kafka_io import KafkaConnection, topic_cache
from sluicemq.kafka_io.topic_cache import TopicCache
from tests.sluicemq.kafka_io.mock_cluster import MockCluster


def test_the_kafka_check_fails_when_writes_stall() -> None:
    """No query to Kafka is needed."""
    failure = KafkaCheck("127.0.0.1:1", TopicCache("127.0.0.1:1"), ["t"], lambda: STALLED_SECONDS + 1)()
    assert failure is not None
    assert "acknowledges nothing" in failure.reason


@pytest.mark.integration
def test_the_kafka_check_fails_when_unreachable(monkeypatch) -> None:
    monkeypatch.setattr(topic_cache, "_OVERDUE", 0.1)
    kafka = KafkaConnection("127.0.0.1:1", timeout_ms=1_000)
    cache = TopicCache(kafka)
    cache.refresh()
    failure = KafkaCheck(kafka, cache, ["t"], lambda: 0.0)()
    assert failure is not None
    assert "does not answer" in failure.reason


@pytest.mark.integration
def test_a_topic_that_a_reader_needs_has_no_leader():
    with closing(MockCluster()) as brokers:
        brokers.create("shared")
        brokers.create("downlink")
        cache = TopicCache(brokers.bootstrap)
        cache.refresh()
        check = KafkaCheck(brokers.bootstrap, cache, ["shared", "downlink"], lambda: 0.0)
        assert check() is None
        brokers.elect("downlink", -1)
        cache.refresh()
        assert "downlink is unavailable" in check().reason


def test_the_store_check_fails_when_unreachable() -> None:
    failure = StoreCheck("redis://127.0.0.1:1/0", "tbmq", "127.0.0.1:1", "t")()
    assert failure is not None
