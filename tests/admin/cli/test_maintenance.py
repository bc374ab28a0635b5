"""`sluicemq nodes`, with nodes on a real Kafka."""

import asyncio
import time
from contextlib import AsyncExitStack

import pytest

from admin.kafka_topics import topic_administration
from edge.mqtt.packets import Connect, Will
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from tests.live.device import V5, device
from tests.live.peers import Peer, eventually
from tests.live.raw import drain_uplink, raw_connection
from tests.nodes import cluster, start

__all__ = ["cluster", "start"]
pytestmark = pytest.mark.integration

USE_ANOTHER_SERVER = 0x9C


@pytest.fixture
def nodes(sluicemq, cluster):
    def run(line):
        where = f"--kafka {cluster.kafka} --topic-prefix {cluster.topics.prefix}"
        return asyncio.to_thread(sluicemq, f"nodes {line} {where}")

    return run


def published(cluster):
    topic = cluster.topics.publishes
    return [
        record.value()
        for partition, end in Offsets(cluster.kafka).ends(topic).items()
        for record in RangeReader(cluster.kafka).records(topic, partition, 0, end)
        if record.value()
    ]


def topics_of(cluster, node):
    with topic_administration(cluster.kafka) as administration:
        return [
            name for name in administration.admin.names(f"{cluster.topics.prefix}.") if name.endswith(node)
        ]


async def until_it_works(nodes, line):
    """Reports and leases reach Kafka a little after a node's start or stop."""
    async with asyncio.timeout(90):
        while (result := await nodes(line)).status:
            assert result.status == 1, result
    return result


async def connack_code(address):
    async with raw_connection(address) as raw:
        raw.version = ProtocolVersion.V5
        raw.send(Connect("new", raw.version))
        return (await raw.packet())[3]


@pytest.mark.parametrize("role", ["combined", "edge"])
@pytest.mark.long_repeats
async def test_a_drain_sends_clients_elsewhere_at_its_pace(start, nodes, cluster, role):
    _, other = await start("gw1")
    node, address = await start("drained", role)
    readiness = node.edge.indicators.dependencies["drain"]
    async with AsyncExitStack() as stack:
        kept = await stack.enter_async_context(device(address, "kept", V5))
        clients = [kept.raw] + [
            await stack.enter_async_context(raw_connection(address, V5, will=Will("gone", b"will")))
            for _ in range(9)
        ]

        async def ended_at(raw):
            assert (await raw.until_end())[2] == USE_ANOTHER_SERVER
            return time.monotonic()

        ends = asyncio.gather(*map(ended_at, clients))
        assert "has 0 clients" in (await until_it_works(nodes, "drain drained --rate 4 --wait")).err
        times = await ends
    assert max(times) - min(times) > 1  # 9 intervals of 0.25 s, less a second's worth after a pause
    assert readiness()
    assert await connack_code(address) == USE_ANOTHER_SERVER
    async with device(other, "kept", V5) as moved:
        assert moved.session_present
    await eventually(lambda: published(cluster).count(b"will") == 9, "the wills are published")

    assert "accepts clients" in (await nodes("drain drained --cancel")).err
    assert not readiness()
    assert await connack_code(address) == 0


async def test_an_edge_is_removed_only_after_its_messages_are_forwarded(start, nodes, cluster, sluicemq):
    coordinator, _ = await start("co1", "coordinator")
    edge, address = await start("site", "edge")
    await until_it_works(nodes, "drain site --cancel")
    assert "is running" in (await nodes("remove site")).err
    publisher = await Peer.connect(address)
    await coordinator.stop()
    await publisher.publish("t", "acknowledged")
    publisher.client.drop()
    await edge.stop()
    async with asyncio.timeout(90):  # no coordinator has passed on its last report
        while "is running" in (rejection := (await nodes("remove site")).err):  # noqa: ASYNC110
            await asyncio.sleep(1)
    assert "acknowledged messages that are not forwarded" in rejection
    assert len(topics_of(cluster, ".site")) == 7

    await start("co2", "coordinator")
    await until_it_works(nodes, "remove site")
    assert published(cluster).count(b"acknowledged") == 1
    await eventually(lambda: not topics_of(cluster, ".site"), "the topics are gone")
    assert "there is no node" in (await nodes("remove site")).err
    assert "nodes remove" in sluicemq.works("audit list --json").out


@pytest.mark.long
async def test_a_removed_edges_id_can_be_used_again(start, nodes, cluster):
    coordinator, _ = await start("co1", "coordinator")
    uplink = cluster.topics.uplink("site")
    for payloads in (["first"] * 20, ["second"] * 40):
        edge, address = await start("site", "edge")
        publisher = await Peer.connect(address)
        for payload in payloads:
            await publisher.publish("t", payload)
        await drain_uplink(address)
        publisher.client.drop()
        await edge.stop()
        await until_it_works(nodes, "remove site")
        await eventually(lambda: uplink not in coordinator.context.topic_cache.names, "the coordinator knows")
    assert [published(cluster).count(payload) for payload in (b"first", b"second")] == [20, 40]
