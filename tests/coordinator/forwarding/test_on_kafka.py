"""Forwarding between whole nodes on a real Kafka; the test stands in for the router."""

import asyncio
from contextlib import AsyncExitStack, closing
from itertools import count

import pytest

from coordinator.forwarding import writer
from edge.mqtt.properties import Properties
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_log import PartitionBatch, Position, Repeats
from sluicemq.kafka_config.errors import OffsetsRewoundError
from sluicemq.kafka_io.clients import new_admin, new_producer
from sluicemq.stores import open_store
from tests.coordinator.sessions.test_fencing_on_kafka import HoldingRelay, InspectedSocket
from tests.edge.gateway.delivery.applications.test_on_kafka import Application
from tests.edge.gateway.delivery.applications.test_on_kafka import application as session
from tests.edge.gateway.delivery.devices.client import message_headers
from tests.live.peers import eventually
from tests.live.raw import raw_connection

pytestmark = pytest.mark.integration

CLIENTS = list({partition_of(b"device%d" % n, 4): f"device{n}" for n in range(50)}.values())
"""One in each partition."""


@pytest.mark.system
async def test_an_edge_outlasts_a_rebalance_and_the_deletion_of_its_downlink(cluster, start, monkeypatch):
    monkeypatch.setitem(writer._SETTINGS, "message.timeout.ms", 1_000)
    producer, admin, sources = new_producer(cluster.kafka), new_admin(cluster.kafka), count(1_000_000)
    await start("gw1")
    _, edge = await start("edge1", role="edge", max_queued=50)

    async def deliver(clients):
        numbers = [next(sources) for _ in range(300)]
        for number in numbers:
            for name in CLIENTS:
                producer.produce(
                    cluster.topics.persisted, b"%d" % number, name, headers=message_headers((0, number))
                )
        assert not producer.flush(60)
        assert await asyncio.gather(*(client.take(300) for client in clients)) == [numbers] * 4

    async with AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(session(edge, name)) for name in CLIENTS]
        await asyncio.gather(*(client.subscribe() for client in clients))
        await deliver(clients)
        _, second = await start("gw2")
        await deliver(clients)
        [deletion] = admin.delete_topics([cluster.topics.persisted_downlink("edge1")]).values()
        await asyncio.wrap_future(deletion)
        await deliver(clients)
        await asyncio.gather(*(client.leave() for client in clients))
        await deliver([await stack.enter_async_context(session(second, name)) for name in CLIENTS])


async def test_a_store_that_is_ahead_of_the_log_is_rejected(start, tmp_path):
    url = f"sqlite:///{tmp_path}/ahead.db"
    with closing(open_store(url)) as store:
        store.write(0, PartitionBatch(None, Position(3, Repeats().to_json()), {}))
    with pytest.raises(OffsetsRewoundError, match="empty the store"):
        await start("gw1", store=url)


@pytest.fixture
def relay(cluster, monkeypatch):
    monkeypatch.setattr("bench.relay._ClientSocket", InspectedSocket)
    with HoldingRelay(cluster.kafka) as holding:
        yield holding


@pytest.mark.system
async def test_a_cut_off_gateway_drops_nothing_for_a_client_that_has_moved(
    relay, cluster, start, monkeypatch
):
    monkeypatch.setattr("coordinator.sessions.membership.RECOVERY", 0)
    (_, healthy), (_, cut_off) = await asyncio.gather(start("gw1"), start("gw2", kafka=relay.bootstrap))
    producer = new_producer(cluster.kafka)

    def route(number):
        headers = message_headers((0, 1_000_000 + number))
        producer.produce(cluster.topics.persisted, b"%500d" % number, "c", headers=headers)
        assert not producer.flush(60)

    small = Properties(session_expiry_interval=3600, maximum_packet_size=200)
    async with raw_connection(cut_off, 5, "c", properties=small) as first:
        await Application(first).subscribe()
        relay.marker = b"acked"
        route(1)
        await eventually(relay.holds.is_set, "the drop of the oversize message")
        async with session(healthy, "c") as moved:
            await moved.leave()
        relay.resume()
        await first.until_end()
    async with session(cut_off, "c") as back:
        route(2)
        assert await back.take(1) == [1]
