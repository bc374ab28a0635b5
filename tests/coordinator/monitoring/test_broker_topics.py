"""`$SYS/broker/…`."""

import asyncio
from dataclasses import replace
from itertools import count
from unittest.mock import Mock

import pytest

from coordinator.monitoring.broker_topics import BrokerTopics
from coordinator.monitoring.broker_values import BrokerValues, Sums
from sluicemq.contracts import state_record
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.retained_view import RetainedView
from sluicemq.contracts.state_record import COORDINATOR, EDGE, GatewayState
from sluicemq.kafka_io.batches import Batch

GW1 = GatewayState(
    "gw1", 0, 5.0, "a", 0, connections=2, subscriptions=3, sessions=4, counters={"publishes": 7}
)
GW2 = replace(GW1, node="gw2", started_at_ms=-5_000, counters={"deliveries": 9, "dropped_slow": 1})
EDGE1 = replace(GW1, node="edge1", role=EDGE, started_at_ms=-90_000, sessions=None)


class Cluster:
    """One coordinator's publisher, with a clock and the retained messages."""

    def __init__(self, monkeypatch):
        self.now, self.live, self.retained = 0.0, {"gw1", "gw2", "edge1"}, RetainedView()
        self._sent, self._offsets = [], count()
        monkeypatch.setattr("coordinator.monitoring.broker_topics.epoch_ms", lambda: round(1_000 * self.now))
        self.topics = BrokerTopics(
            "gw2",
            60.0,
            lambda: self.live,
            lambda: self.live & {"gw1", "gw2"},
            self.retained,
            self._sent.append,
            lambda: self.now,
        )

    def report(self, *states):
        self.take(*map(state_record.encode, states))

    def take(self, *records):
        self.topics.take(
            Batch([Mock(key=Mock(return_value=k), value=Mock(return_value=v)) for k, v in records])
        )

    def tick(self):
        self.now += 10
        self.topics.update()
        return self.published()

    def retain(self, topic, payload):
        record = PublishRecord(topic, payload, retain=True)
        self.retained.take(RetainedRecord(record, 0, next(self._offsets)), 0)

    def published(self):
        sent, self._sent[:] = list(self._sent), []
        for message in sent:
            assert message.retain
            self.retain(message.topic, message.payload)
            message.settle(Result())
        return {message.topic.removeprefix("$SYS/broker/"): message.payload.decode() for message in sent}


@pytest.fixture
async def cluster(monkeypatch):
    cluster = Cluster(monkeypatch)
    cluster.topics.start()
    yield cluster
    cluster.topics.stop()


async def test_the_first_values_follow_the_last_nodes_report(cluster):
    cluster.live.remove("gw1")
    cluster.report(GW2)
    assert cluster.published() == {}
    cluster.report(EDGE1)
    values = cluster.published()
    assert values["version"].startswith("SluiceMQ version ")
    assert values["uptime"] == "5 seconds"
    assert (values["clients/connected"], values["clients/total"]) == ("4", "4")
    assert values["subscriptions/count"] == "6"
    assert (values["messages/received"], values["messages/sent"]) == ("7", "9")
    assert (values["publish/messages/dropped"], values["load/messages/received/1min"]) == ("1", "0.00")


async def test_the_lowest_running_coordinator_publishes(cluster):
    cluster.report(GW1, GW2, EDGE1)
    assert cluster.tick() == {}
    cluster.retain("$SYS/broker/clients/maximum", b"6")
    cluster.retain("$SYS/broker/load/bytes/received/1min", b"12.50")
    cluster.report(replace(GW1, is_stopped=True))
    values = cluster.tick()
    assert values["clients/connected"] == "4"
    assert values.keys().isdisjoint({"clients/maximum", "load/bytes/received/1min"})  # it continues them
    cluster.report(GW1)
    assert cluster.tick() == {}
    cluster.live = {"gw2"}
    values = cluster.tick()
    assert (values["clients/connected"], values["clients/disconnected"]) == ("2", "2")
    assert cluster.retained.get("$SYS/broker/clients/maximum").record.payload == b"6"


async def test_silent_nodes_and_foreign_records_do_not_stop_it(cluster):
    cluster.report(GW2)
    cluster.take((b"gateway/edge1", b"{"), (None, b"x"), (b"ordering", b"x"), (b"gateway/gone", None))
    assert cluster.published() == {}
    assert cluster.tick()["clients/connected"] == "2"


async def test_an_idle_cluster_publishes_only_its_uptime(cluster):
    cluster.live = {"gw2"}
    cluster.report(GW2)
    cluster.published()
    cluster.tick()  # counts the new retained messages
    assert [list(cluster.tick()) for _ in range(20)] == [["uptime"]] * 20


async def test_load_averages_follow_the_longer_interval(cluster):
    cluster.live = {"gw2"}
    cluster.report(GW2)
    cluster.published()
    cluster.report(replace(GW2, counters={"publishes": 600}))
    has_loads = ["load/publish/received/1min" in cluster.tick() for _ in range(12)]
    assert has_loads == [*[False] * 5, True] * 2


async def test_nothing_piles_up_while_kafka_stalls(cluster):
    cluster.live = {"gw2"}
    cluster.report(GW2)
    cluster.now += 60
    cluster.topics.update()
    assert cluster.published()["uptime"] == "5 seconds"


@pytest.mark.parametrize("publishing", ["gw1", "gw2"])
async def test_only_the_publishing_coordinator_decodes_the_edges_reports_and_in_slices(
    cluster, publishing, monkeypatch
):
    edges = [replace(EDGE1, node=f"edge{number}") for number in range(2_000)]
    decode = Mock(wraps=state_record.decode)
    monkeypatch.setattr(state_record, "decode", decode)
    cluster.live = {publishing, "gw2", *(edge.node for edge in edges)}
    cluster.report(GW1, GW2, *edges)
    per_iteration = []
    for _ in range(50):
        per_iteration.append(decode.call_count)
        decode.reset_mock()
        await asyncio.sleep(0)
    assert max(per_iteration) < 60
    if publishing == "gw2":
        assert cluster.published()["clients/connected"] == "4002"
    else:
        assert (sum(per_iteration), cluster.published()) == (1, {})


def test_load_is_a_moving_average_per_minute_that_survives_restarts():
    values = BrokerValues()
    restarting = replace(GW1, node="co1", role=COORDINATOR)
    for step in range(7):
        steady = replace(GW1, counters={"publishes": 1_000 + 100 * step})
        sums = Sums()
        for state in (steady, replace(restarting, counters={"publishes": 0 if step else 10**6})):
            sums.add(state, values.sums)
        values.update(sums, 10_000 * step)
    loads = [values.loads()[f"load/messages/received/{minutes}min"] for minutes in (1, 5, 15)]
    assert loads == ["379.27", "108.76", "38.70"]  # 600 * (1 - exp(-1 / minutes))
