"""Scripts in which a node regains Kafka after its client has moved, and writes what it still had."""

import asyncio
from contextlib import contextmanager

import pytest

from edge.mqtt.properties import Properties
from tests.live.peers import Peer
from tests.simulation.kafka.broker import broker


@contextmanager
def cut_off(node):
    link = broker.links[node]
    link.stalls = 1
    try:
        yield
    finally:
        link.stalls = 0
        link.release()


@pytest.fixture
async def connect(stack):
    peers = []

    async def connect(node, client_id=None, expiry=0):
        [address] = (address for address in stack.mqtt if address.node == node)
        properties = Properties(session_expiry_interval=expiry)
        fields = {"clean_start": not expiry, "keep_alive": 0, "properties": properties}
        peers.append(await Peer.connect(address, client_id=client_id, **fields))
        return peers[-1]

    yield connect
    for peer in peers:
        peer.client.drop()


@pytest.mark.parametrize(("node", "seconds"), [("gw2", 15), ("edge1", 1), ("edge1", 70)])
async def test_qos_0_of_a_lost_connection_does_not_follow_newer_messages(connect, unique, node, seconds):
    topic, client_id = unique("t"), unique("c")
    subscriber, old = await connect("gw1"), await connect(node, client_id)
    await subscriber.subscribe(topic, qos=0)
    with cut_off(node):
        await old.publish(topic, "older", qos=0)
        await asyncio.sleep(seconds)
        moved = await connect("gw1", client_id)
        await moved.publish(topic, "newer", qos=0)
        assert await subscriber.payloads() == ["newer"]
        # The node can write again before its reader brings the request to disconnect.
        readers = [client for client in broker.links[node].clients if reads_disconnects(client)]
        for reader in readers:
            reader.delay = 2.0
    await asyncio.sleep(10)
    for reader in readers:
        reader.delay = 0.0
    await moved.publish(topic, "last", qos=0)
    assert await subscriber.payloads_until("last") == []


def reads_disconnects(client):
    return any("disconnect" in topic for topic, _ in getattr(client, "_cursors", ()))
