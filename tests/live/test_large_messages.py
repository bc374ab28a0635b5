"""Oversize messages are rejected, never acknowledged and dropped; messages at the limit are delivered."""

import pytest

from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import Publish
from edge.mqtt.protocol import ProtocolVersion
from tests.live.conftest import Connecting
from tests.live.device import device, subscribe_and_leave
from tests.live.peers import V3_1_1, V5, within
from tests.live.raw import raw_connection

pytestmark = pytest.mark.integration

LIMIT = 1 << 20
"""The default."""


@pytest.mark.parametrize("qos", [1, 2])
@pytest.mark.parametrize("version", [V5, V3_1_1])
@pytest.mark.parametrize("length", [LIMIT, 3 << 20])
async def test_an_oversized_packet_closes_the_connection(
    connect: Connecting,
    gw1: MqttAddress,
    gw2: MqttAddress,
    topic: str,
    version: ProtocolVersion,
    length: int,
    qos: int,
) -> None:
    """DISCONNECT 0x95 in MQTT 5, a close in 3.1.1; the small one behind it gets through on a new connection."""
    subscriber = await connect(gw2)
    await subscriber.subscribe(topic)
    async with raw_connection(gw1, version) as raw:
        raw.send(Publish(topic, bytes(length), qos, packet_id=1))
        came = await raw.until_end()
    # Closing with unread bytes can lose the DISCONNECT, but there must be no acknowledgement.
    assert came == b"" or (version is V5 and came[0] == 0xE0 and came[2] == 0x95)
    publisher = await connect(gw1)
    await publisher.publish(topic, "small", qos)
    assert await subscriber.payloads() == ["small"]


@pytest.mark.parametrize("version", [V5, V3_1_1])
@pytest.mark.also_real
async def test_a_packet_at_the_size_limit_is_delivered(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, version: ProtocolVersion
) -> None:
    head = 1 + 3 + 2 + len(topic) + 2 + (version is V5)
    subscriber, publisher = await connect(gw2, version), await connect(gw1, version)
    await subscriber.subscribe(topic)
    await publisher.publish(topic, bytes(LIMIT - head), 2)
    assert len((await subscriber.take())[0].payload) == LIMIT - head


@pytest.mark.also_real
async def test_deep_topics(connect: Connecting, gw1: MqttAddress, gw2: MqttAddress) -> None:
    """A topic of 60,000 empty levels, `#`, and a filter of 2,000 levels; others are served meanwhile."""
    everything, deep, publisher, other = [await connect(gw) for gw in (gw2, gw2, gw1, gw1)]
    await everything.subscribe("#", qos=1)
    await deep.subscribe("/".join("+" * 2_000), qos=1)
    await publisher.publish("/" * 60_000, "60,001 levels")
    await publisher.publish("/" * 1_999, "2,000 levels")
    await within(other.client.ping(), 5.0)
    assert await deep.payloads() == ["2,000 levels"]
    topics: list[str] = []
    while not {"/" * 60_000, "/" * 1_999} <= set(topics):  # others publish meanwhile
        topics += [message.topic for message in await everything.take()]


async def test_a_mebibyte_at_each_qos(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str
) -> None:
    """A mebibyte goes through Kafka, the router and Kafka, whatever the envelope adds."""
    subscriber, publisher = await connect(gw2), await connect(gw1)
    same = await connect(gw1)
    for peer in (subscriber, same):
        await peer.subscribe(f"{topic}/#")
    payload = bytes((1 << 20) - 100)
    for qos in (0, 1, 2):
        await publisher.publish(topic, payload, qos)
    await publisher.publish(topic, "small")
    for peer in (subscriber, same):
        assert [len(message.payload) for message in await peer.take(4)] == [len(payload)] * 3 + [5]


@pytest.mark.parametrize("name", ["x" * 65_535, "\u20ac" * 21_845, "/" * 65_535], ids=lambda name: name[0])
@pytest.mark.also_real
async def test_maximum_length_topics_are_delivered(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, name: str
) -> None:
    """65,535 bytes, as a topic and as a filter, go all the way; others are served meanwhile."""
    publisher, exact, everything = [await connect(gw1) for _ in range(3)]
    other = await connect(gw2)
    await exact.subscribe(name, qos=1)
    await everything.subscribe("#", qos=1)
    await publisher.publish(name, "x")
    await within(other.client.ping(), 5.0)
    assert [message.topic for message in await exact.take()] == [name]
    await everything.take_before(name)  # others publish meanwhile


@pytest.mark.parametrize("kind", ["device", "app"])
@pytest.mark.also_real
async def test_a_mebibyte_is_delayed_retained_and_queued(connect, gw1, gw2, topic, client_id, kind):
    payload = "x" * (LIMIT - 200)
    await subscribe_and_leave(gw2, kind + client_id, topic, 1)
    member, publisher = await connect(gw2), await connect(gw1)
    await member.subscribe(f"$share/g/{topic}", qos=1)
    await publisher.publish(f"$delayed/0/{topic}", payload, retain=True)
    assert await member.payloads() == [payload]
    async with device(gw2, kind + client_id) as back:
        assert await back.take(1) == [payload]
        await back.unsubscribe(topic)
    await publisher.subscribe(topic)
    assert await publisher.payloads() == [payload]
    await publisher.publish(topic, retain=True)
