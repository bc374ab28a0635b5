"""Scripts in which a node regains Kafka after its client has moved, and writes what it still had."""

import asyncio
from contextlib import contextmanager

import pytest

from edge.mqtt.packets import Subscription
from edge.mqtt.properties import Properties
from tests.live.peers import Peer
from tests.simulation.kafka.broker import broker

ROLLOVERS = 25.0
"""Seconds in which the router loads a table, and the coordinators prune its routes."""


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


@pytest.mark.parametrize(
    ("prefix", "expiry", "last_act"),
    [
        ("", 0, "closes"),
        ("", 0, "lowers"),
        ("$share/g/", 0, "closes"),
        ("", 600, "unsubscribes"),
        ("", 600, "lowers"),
        ("$share/g/", 600, "lowers"),
    ],
)
async def test_a_moved_client_keeps_its_subscription(connect, unique, prefix, expiry, last_act):
    topic, client_id = unique("t"), unique("c")
    publisher, old = await connect("gw1"), await connect("gw2", client_id, expiry)
    await old.subscribe(prefix + topic, qos=1)
    with cut_off("gw2"):
        if last_act == "unsubscribes":
            unanswered = old.client.unsubscribe(prefix + topic)
        elif last_act == "lowers":
            unanswered = old.client.subscribe(Subscription(prefix + topic, 0))
        if last_act != "closes":
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(unanswered, 1)
        old.client.drop()
        await asyncio.sleep(ROLLOVERS)
        moved = await connect("edge1", client_id, expiry)
        await moved.subscribe(prefix + topic, qos=1)
        await asyncio.sleep(ROLLOVERS)
    with cut_off("edge1"):  # So it cannot write the subscription again before the router's next table.
        for number in range(int(ROLLOVERS)):
            await publisher.publish(topic, str(number))
            await asyncio.sleep(1)
    await asyncio.sleep(ROLLOVERS)
    await publisher.publish(topic, "last")
    assert await moved.payloads_until("last") == [str(number) for number in range(int(ROLLOVERS))]


@pytest.mark.parametrize("end", ["expiry", "clean start"])
async def test_a_lost_node_leaves_no_ended_session_in_its_group(connect, unique, end):
    topic, client_id = unique("t"), unique("c")
    group = f"$share/g/{topic}"
    publisher, old = await connect("gw1"), await connect("gw2", client_id, 5 if end == "expiry" else 600)
    await old.subscribe(group, qos=1)
    with cut_off("gw2"):
        await asyncio.sleep(ROLLOVERS)
        if end == "clean start":
            await connect("gw1", client_id)
    await asyncio.sleep(ROLLOVERS)
    await publisher.publish(topic, "for nobody")
    await asyncio.sleep(5)
    worker = await connect("gw1", unique("worker"), 600)
    await worker.subscribe(group, qos=1)
    await publisher.publish(topic, "last")
    assert await worker.payloads_until("last") == []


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
