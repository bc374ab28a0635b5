"""Reading the brokers' clocks. The mock cluster dates every record 1.234 s after 1970."""

from contextlib import closing

import pytest

from sluicemq.kafka_io import broker_clocks
from sluicemq.kafka_io.broker_clocks import BrokerClocks
from tests.sluicemq.kafka_io.mock_cluster import MockCluster

pytestmark = pytest.mark.integration


def test_each_leader_counts_once_unless_it_is_down_or_its_clock_is_unset(monkeypatch):
    with closing(MockCluster()) as cluster:
        cluster.create("clock", 4)
        for partition, broker in enumerate((1, 1, 2, 3)):
            cluster.elect("clock", broker, partition)
        clocks = BrokerClocks(cluster.bootstrap, "clock")
        assert clocks.read(lambda _: False) == []
        monkeypatch.setattr(broker_clocks, "_UNSET_MS", 0)
        assert sorted(reading.broker for reading in clocks.read(lambda _: False)) == [1, 2, 3]
        cluster.kill(2)
        assert sorted(reading.broker for reading in clocks.read(lambda some: len(some) == 2)) == [1, 3]
