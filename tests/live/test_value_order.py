"""A watcher ends with a topic's newest retained value, although the values have different QoS."""

import asyncio

import pytest

from edge.mqtt.packets import PubAck
from edge.mqtt.properties import Properties
from tests.live.device import V5, Device
from tests.live.peers import Peer, sibling, within
from tests.live.raw import raw_connection

pytestmark = pytest.mark.integration

KINDS = ["device", "app", "clean"]


def session_of(kind, **properties):
    expiry = 0 if kind == "clean" else 600
    return {"clean_start": not expiry, "properties": Properties(session_expiry_interval=expiry, **properties)}


@pytest.fixture
async def publisher(connect, gw2, topic):
    peer = await connect(gw2)
    yield peer
    await peer.publish(topic, b"", retain=True)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.also_real
async def test_a_value_at_qos_0_waits_behind_a_full_window(gw1, publisher, topic, unique, kind):
    witness = await Peer.connect(gw1)
    await witness.subscribe(topic, qos=0)
    async with raw_connection(gw1, V5, unique(kind), **session_of(kind, receive_maximum=1)) as raw:
        watcher = Device(raw)
        await watcher.subscribe(topic, 1)
        await publisher.publish(topic, "fills the window")
        first = await watcher.next()
        await publisher.publish(topic, "offline", retain=True)
        await publisher.publish(topic, "online", 0, retain=True)
        await publisher.publish(topic, "follows", 0)
        await witness.payloads_until("follows")
        raw.send(PubAck(first.packet_id))
        assert await within(watcher.take(3)) == ["offline", "online", "follows"]
    await witness.client.disconnect()


@pytest.mark.parametrize("kind", KINDS[:2])
async def test_a_value_at_qos_0_waits_behind_a_backlog_and_is_not_queued(gw1, publisher, topic, unique, kind):
    client_id, session = unique(kind), session_of(kind, receive_maximum=1)
    async with raw_connection(gw1, V5, client_id, **session) as raw:
        await Device(raw).subscribe(topic, 1)
        await Device(raw).leave()
    await publisher.publish(topic, "missed", 0, retain=True)
    for payload in ("fills the window", "offline"):
        await publisher.publish(topic, payload, retain=True)
    await asyncio.sleep(1)
    async with raw_connection(gw1, V5, client_id, **session) as raw:
        await publisher.publish(topic, "online", 0, retain=True)
        await asyncio.sleep(1)
        assert await within(Device(raw).take(3)) == ["fills the window", "offline", "online"]


@pytest.mark.parametrize("kind", KINDS[:2])
async def test_no_value_waits_for_one_that_the_queue_has_dropped(gw1, publisher, topic, unique, kind):
    ending = sibling(topic, f"{topic}-ending")
    async with raw_connection(gw1, V5, unique(kind), **session_of(kind, receive_maximum=1)) as raw:
        watcher = Device(raw)
        await watcher.subscribe(topic, 1)
        await watcher.subscribe(ending, 1)
        await publisher.publish(topic, "fills the window")
        first = await watcher.next()
        await publisher.publish(ending, "dropped", retain=True)
        await publisher.publish(topic, "online", 0, retain=True)
        await asyncio.sleep(1)
        await watcher.unsubscribe(ending)
        raw.send(PubAck(first.packet_id))
        assert await within(watcher.take(1), 10) == ["online"]
    await publisher.publish(ending, b"", retain=True)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("levels", [(1, 0), (0, 1), (1, 0, 1, 0)])
async def test_values_that_are_routed_together_never_go_backwards(
    connect, gw1, publisher, topic, unique, kind, levels
):
    watcher = await connect(gw1, client_id=unique(kind), **session_of(kind))
    await watcher.subscribe(topic, qos=1)
    for _ in range(5):
        values = (
            publisher.publish(topic, str(number), qos, retain=True) for number, qos in enumerate(levels)
        )
        await asyncio.gather(*values)
        await asyncio.sleep(0.5)
        received = await watcher.payloads(len(watcher.inbox))
        assert received == sorted(received)
        assert received[-1] == str(len(levels) - 1)
