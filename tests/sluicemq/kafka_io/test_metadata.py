"""Metadata queries when a broker or a leader is lost."""

from contextlib import closing
from unittest.mock import MagicMock

import pytest

from sluicemq.kafka_io import KafkaConnection, KafkaError, KafkaException
from sluicemq.kafka_io.metadata import Metadata, Replicas
from tests.sluicemq.kafka_io.mock_cluster import MockCluster


def test_a_client_that_waits_for_a_dead_controller_is_replaced(monkeypatch):
    stuck, healthy = MagicMock(), MagicMock()
    stuck.describe_topics.side_effect = KafkaException(KafkaError(KafkaError._TIMED_OUT))
    healthy.describe_topics()["t"].result().topic_id = "a/b+c"
    new_admin = MagicMock(side_effect=[stuck, healthy])
    monkeypatch.setattr("sluicemq.kafka_io.shared_clients.new_admin", new_admin)
    metadata = Metadata(KafkaConnection("stuck-controller:9092", timeout_ms=250))
    with pytest.raises(KafkaException):
        metadata.topic_id("t")
    assert stuck.describe_topics.call_count > 1  # not at the first failure
    assert [metadata.topic_id("t"), metadata.topic_id("t")] == ["a_b-c"] * 2


@pytest.mark.integration
def test_a_partition_without_a_leader_has_no_replica_in_sync():
    with closing(MockCluster()) as cluster:
        cluster.create("healthy", 2)
        cluster.create("offline", 2)
        cluster.elect("offline", -1, 1)
        assert Metadata(cluster.bootstrap).replicas() == {
            "healthy": Replicas(3, 3),
            "offline": Replicas(0, 3),
        }
