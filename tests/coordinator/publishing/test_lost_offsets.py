"""A gateway neither starts nor keeps running on a log whose offsets went back."""

import asyncio
from contextlib import closing
from types import SimpleNamespace

import pytest

from admin.node.combined import Gateway
from admin.stack.gateway import MqttAddress
from coordinator.publishing.lost_offsets import check_offsets
from coordinator.subscriptions.pending_routes import PendingRoutes
from edge.gateway.settings.config import GatewayConfig
from sluicemq.contracts import state_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.errors import OffsetsRewoundError
from sluicemq.kafka_io import KafkaError
from sluicemq.kafka_io.appender import Appender
from sluicemq.kafka_io.clients import new_admin
from sluicemq.kafka_io.topics import create_topics
from tests.coordinator.publishing.test_prober import new_prober
from tests.live.peers import Peer, eventually
from tests.sluicemq.kafka_io.mock_cluster import MockCluster

pytestmark = pytest.mark.integration

TOPICS = KafkaTopics()


@pytest.fixture
def brokers():
    """`tbmq.msg.all` has offsets 0 to 2."""
    with closing(MockCluster()) as cluster:
        for topic in (*TOPICS.shared(), *TOPICS.of_node("gw1")):
            cluster.create(topic.name)
        cluster.write(TOPICS.publishes, [(b"t", b"")] * 3)
        yield cluster


def routed(offset, partition=0):
    return b"c", b"", [("topic", b"t"), ("id", b"%d:%d" % (partition, offset)), ("filter", b"t")]


def gateway_report(offset):
    seen = state_record.RouterSeen(routed=(offset + 1,))
    return state_record.encode(state_record.GatewayState("gw2", 1, 5.0, "boot", 1, router=seen))


def router_report(offset):
    return state_record.encode(state_record.RouterState(1, 5.0, "boot", 1, "routing", routed=(offset + 1,)))


def check(brokers, known=(), *, skip_lost=False):
    check_offsets(brokers.bootstrap, TOPICS, "gw1", known, skip_lost=skip_lost)


@pytest.mark.parametrize(
    ("topic", "naming"),
    [
        (TOPICS.persisted, routed),
        (TOPICS.shares, routed),
        (TOPICS.downlink("gw1"), routed),
        (TOPICS.states, gateway_report),
        (TOPICS.states, router_report),
    ],
)
def test_a_reference_beyond_the_end_is_rejected(brokers, topic, naming):
    brokers.write(topic, [naming(2), (b"junk", b"junk"), (b"router", None), routed(99, partition=1_000_000)])
    check(brokers)
    brokers.write(topic, [naming(3)])
    with pytest.raises(OffsetsRewoundError, match=r"ends at 3, but offset 3 .*SLUICEMQ_SKIP_LOST_OFFSETS"):
        check(brokers)


def test_skipping_moves_the_end_past_every_used_offset(brokers, monkeypatch):
    monkeypatch.setattr("coordinator.publishing.lost_offsets._MARGIN", 10)
    monkeypatch.setattr("coordinator.publishing.lost_offsets._CHUNK", 200)
    for _ in range(2):  # the second time there is nothing to skip
        check(brokers, [(0, 520)], skip_lost=True)
    with pytest.raises(OffsetsRewoundError, match="ends at 530"):
        check(brokers, [(0, 530)])


async def test_a_running_gateway_notices_a_reused_offset():
    reports = []
    appender = SimpleNamespace(append=lambda *record: reports.append(record[4]), pending=0)
    probing = new_prober(appender, PendingRoutes(), interval=60)

    def probe(offset):
        probing.start()
        probing.stop()
        reports.pop()(None, SimpleNamespace(partition=lambda: 0, offset=lambda: offset))

    probe(7)
    probe(None)  # Kafka reports no offset for some retries
    probe(8)
    with pytest.raises(OffsetsRewoundError, match="offset 8"):
        probe(8)


async def test_a_clock_that_kafka_rejects_is_fatal(brokers):
    fatal = asyncio.get_running_loop().create_future()
    appender = Appender(brokers.bootstrap, fatal.set_result)
    brokers.fail_next_produce(KafkaError.INVALID_TIMESTAMP)
    new_prober(appender, PendingRoutes(), topic=TOPICS.publishes, interval=60).start()
    assert "NTP" in str(await asyncio.wait_for(fatal, 20))


@pytest.mark.system
async def test_the_remedy_after_the_topic_was_recreated(cluster, monkeypatch):
    monkeypatch.setattr("coordinator.coordinator.check_offsets", check_offsets)

    async def retain(payloads, **settings):
        """Run a gateway, publish retained messages, and return what a new subscriber gets."""
        gateway = Gateway(
            GatewayConfig(
                node="gw1", kafka=cluster.kafka, topic_prefix=cluster.topics.prefix, port=0, **settings
            )
        )
        try:
            peer = await Peer.connect(MqttAddress("gw1", *await gateway.start()))
            for payload in payloads:
                await peer.publish("t", payload, retain=True)
            await peer.subscribe("t", qos=0)
            retained = await peer.payloads()
            peer.client.drop()
            return retained
        finally:
            await gateway.stop()

    assert await retain(["old"] * 30) == ["old"]
    admin, topic = new_admin(cluster.kafka), cluster.topics.publishes
    admin.delete_topics([topic])[topic].result()
    await eventually(lambda: topic not in admin.list_topics(timeout=30).topics, "the topic is deleted")
    create_topics(cluster.kafka, cluster.topics.shared(3, 2), replication=1)
    with pytest.raises(OffsetsRewoundError, match="SLUICEMQ_SKIP_LOST_OFFSETS"):
        assert await retain(["new"]) == ["new"]
    assert await retain(["new"], skip_lost_offsets=True) == ["new"]
