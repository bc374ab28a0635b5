"""The publish path of a remote edge on a real Kafka, without a router."""

import asyncio
from unittest.mock import patch

import pytest

from bench.relay import KafkaRelay
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.link.port import Log
from sluicemq.contracts.link.publishing import GetPublishEnds, SendProbe
from sluicemq.contracts.probe_record import encode_headers
from tests.coordinator.publishing.test_batch_publisher import records
from tests.live.peers import Peer, eventually

pytestmark = pytest.mark.integration


@pytest.fixture
def relay(cluster):
    with KafkaRelay(cluster.kafka, round_trip=0) as running:
        yield running


async def ask(node, query):
    answer = asyncio.get_running_loop().create_future()
    node.edge.context.link.ask(query, answer.set_result)
    return await asyncio.wait_for(answer, 60)


def published(cluster):
    return [record for record in records(cluster, cluster.topics.publishes) if record.key() == b"t"]


async def test_a_publish_does_not_queue_behind_the_records_of_other_logs(cluster, start):
    gateway, address = await start("gw1")
    peer, link = await Peer.connect(address), gateway.edge.context.link
    with patch.object(gateway.coordinator.context.appender, "_produce", side_effect=BufferError):
        link.append(Log.SUBSCRIPTIONS, b"other\0filter", None)
        assert await peer.publish("t", "ahead", 1, retain=True) == 0
        assert link.pending
    assert [record.value() for record in published(cluster)] == [b"ahead"]


async def test_publishes_during_a_stall_arrive_in_order(cluster, relay, start):
    await start("c1", role="coordinator", delayed_max=1)
    edge, address = await start("edge1", role="edge", kafka=relay.bootstrap)
    peer = await Peer.connect(address)
    with relay.stalled():
        publishes = [peer.publish("t", str(n), n % 3, retain=n == 7) for n in range(12)]
        publishes += [peer.publish("$delayed/999/t", "x") for _ in range(2)]
        answers = asyncio.gather(*publishes)
        await eventually(lambda: edge.edge.context.counters.publishes >= 14, "the edge to read them")
        await peer.client.ping()
        assert edge.edge.context.counters.durable == 0
    assert (await answers)[-2:] == [0, ReasonCode.QUOTA_EXCEEDED]
    ends = (await ask(edge, GetPublishEnds())).ends
    found = published(cluster)
    assert [int(record.value()) for record in found] == list(range(12))
    assert ends[found[-1].partition()] > found[-1].offset()

    await ask(edge, SendProbe())
    probes = [
        record
        for record in records(cluster, cluster.topics.publishes)
        if record.headers() == encode_headers("edge1", 0)
    ]
    assert sorted(probe.partition() for probe in probes) == [0, 1, 2]
    peer.client.drop()
