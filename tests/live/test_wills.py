"""When a will is published, and what it carries."""

import asyncio
from dataclasses import replace

import pytest

from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import Publish, Will
from edge.mqtt.properties import Properties
from tests.live.conftest import Connecting
from tests.live.peers import V3_1_1, Peer, sibling
from tests.live.raw import raw_connection

pytestmark = pytest.mark.integration

FIN = ""
SAID = Properties(
    payload_format_indicator=1,
    message_expiry_interval=600,
    content_type="text/plain",
    response_topic="r",
    correlation_data=b"\0\xff\x10",
    user_properties=(("k", "1"), ("k", "2"), ("a", "")),
)


@pytest.mark.mqtt(v3="3.1.2-8 3.1.2-10 3.14.1-1 3.14.4-3", v5="3.1.2-7 3.1.2-8 3.1.2-10 3.14.4-3")
@pytest.mark.parametrize(
    ("version", "farewell", "is_published"),
    [
        (5, "E0020400", True),  # Disconnect with Will Message
        (5, "E002FF00", True),  # an undefined reason code: malformed
        (5, "E000", False),  # [MQTT-3.14.4-3]
        (5, "E00100", False),  # the same, spelled out
        (5, FIN, True),
        (4, "E000", False),
        (4, "E100", True),  # wrong flags: malformed [MQTT-3.14.1-1]
        (4, FIN, True),
    ],
)
@pytest.mark.also_real
async def test_will_publication_depends_on_how_the_connection_ends(
    connect: Connecting,
    gw1: MqttAddress,
    gw2: MqttAddress,
    topic: str,
    version: int,
    farewell: str,
    is_published: bool,
) -> None:
    watcher = await connect(gw2)
    fence = sibling(topic, f"{topic}/fence")
    await watcher.subscribe(topic, fence, qos=1)
    async with raw_connection(gw1, version, topic, will=Will(topic, b"gone", qos=1)) as raw:
        if farewell == FIN:
            raw.writer.write_eof()
        else:
            raw.send(farewell)
        await raw.until_end()
    publisher = await connect(gw1, client_id=topic)  # accepted after the will is published
    await publisher.publish(fence, "fence")
    assert await watcher.payloads(1 + is_published) == ["gone"] * is_published + ["fence"]


async def test_a_takeover_publishes_the_will_once(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str
) -> None:
    """On one gateway and over two: each old connection's will, once, before what the new connection publishes."""
    watcher = await connect(gw2)
    await watcher.subscribe(topic, qos=1)
    for number, gateway in enumerate((gw1, gw1, gw2, gw2) * 5):
        will = Will(topic, b"off %d" % number, 1, retain=True)
        peer = await connect(gateway, V3_1_1, client_id=f"{topic}-tv", will=will)
        await peer.publish(topic, f"on {number}", retain=True)
    await peer.client.disconnect()
    expected = [f"{said} {number}" for number in range(20) for said in ("on", "off")][:-1]
    assert await watcher.payloads(len(expected)) == expected
    await watcher.publish(topic, b"", retain=True)


@pytest.mark.mqtt(v5="3.1.2-7 3.1.2-8 3.1.3-9")
async def test_will_delay_timing(connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str) -> None:
    """Each client that comes back does so on another gateway."""
    loop = asyncio.get_running_loop()
    names = "abcdef"

    async def willing(name: str, expiry: int, delay: int) -> Peer:
        will = Will(f"{topic}/{name}", b"gone", 1, properties=Properties(will_delay_interval=delay))
        properties = Properties(session_expiry_interval=expiry)
        return await connect(
            gw1, client_id=f"{topic}-{name}", clean_start=False, properties=properties, will=will
        )

    async def again(name: str, clean_start: bool = False) -> Peer:
        properties = Properties(session_expiry_interval=60)
        return await connect(gw2, client_id=f"{topic}-{name}", clean_start=clean_start, properties=properties)

    watcher = await connect(gw2)
    await watcher.subscribe(*(f"{topic}/{name}" for name in names), qos=1)
    cases = {"a": (60, 8), "b": (60, 9), "c": (600, 600), "d": (0, 600), "e": (2, 600), "f": (0, 600)}
    peers = {name: await willing(name, *times) for name, times in cases.items()}

    for name in "cd":
        peers[name].client.drop()
    assert not (await again("f")).client.connected.result().session_present
    assert await peers["f"].client.ended == 0x8E
    assert not (await again("c", clean_start=True)).client.connected.result().session_present
    at_once = await watcher.take(3)
    assert sorted(message.topic[-1] for message in at_once) == ["c", "d", "f"]

    began_at = loop.time()
    for name in "abe":
        peers[name].client.drop()
    assert (await again("a")).client.connected.result().session_present
    assert [message.topic[-1] for message in await watcher.take(2)] == ["e", "b"]
    assert loop.time() - began_at > 8.5
    for name in names:  # a fence for each will's topic
        await watcher.publish(f"{topic}/{name}", "end")
    assert await watcher.payloads(len(names)) == ["end"] * len(names)


@pytest.mark.mqtt(v5="3.1.3-10")
@pytest.mark.also_real
async def test_a_delayed_will_carries_its_properties(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str
) -> None:
    """One will is delayed at its gateway; the other's session is ended by an owner on another gateway."""
    watcher, old = await connect(gw2), await connect(gw2, V3_1_1)
    await watcher.subscribe(topic, qos=2)
    await old.subscribe(topic, qos=2)
    persistent = Properties(session_expiry_interval=60)
    for name, delay, back in (("waits", 1, False), ("ends", 60, True)):
        will = Will(topic, b"gone", 1, properties=replace(SAID, will_delay_interval=delay))
        dying = await connect(gw1, client_id=f"{topic}-{name}", properties=persistent, will=will)
        dying.client.drop()
        if back:
            await dying.client.ended
            await connect(gw2, client_id=dying.client_id)
        [message] = await watcher.take()
        left = message.properties.message_expiry_interval
        assert left is not None
        assert 590 < left <= 600
        assert message.properties == replace(SAID, message_expiry_interval=left)
        [plain] = await old.take()
        assert plain == Publish(topic, b"gone", 1, packet_id=plain.packet_id)
