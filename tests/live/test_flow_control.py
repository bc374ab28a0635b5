"""Receive Maximum, Maximum Packet Size and topic aliases."""

import asyncio
import re
from typing import Any

import pytest

from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import ConnAck, PubAck, PubComp, Publish, PubRec, Subscribe, Subscription, Unsubscribe
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import PacketType, ProtocolVersion
from edge.mqtt.reading import READERS
from tests.live.conftest import Connecting
from tests.live.device import V5, Device, device
from tests.live.raw import raw_connection

pytestmark = pytest.mark.integration


@pytest.mark.mqtt(v5="3.3.4-9 3.3.4-10 4.9.0-2 4.9.0-3")
@pytest.mark.also_real
async def test_receive_maximum_of_a_subscriber(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str
) -> None:
    """Never more than two outstanding; QoS 0 and PINGRESP pass; every kind of acknowledgement frees one."""
    publisher = await connect(gw1)
    async with raw_connection(gw2, 5, properties=Properties(receive_maximum=2)) as raw:
        await Device(raw).subscribe(topic, 2)
        for number in range(6):
            await publisher.publish(topic, str(number), 1 if number < 4 else 2)
        outstanding = [await Device(raw).next() for _ in range(2)]
        await publisher.publish(topic, "QoS 0", 0)
        assert (await Device(raw).next()).payload == b"QoS 0"
        assert await raw.until_pong() == b""
        for number in range(2, 6):
            done = outstanding.pop(0)
            raw.send(PubAck(done.packet_id))
            outstanding.append(await Device(raw).next())
            assert outstanding[-1].payload == b"%d" % number
            assert await raw.until_pong() == b""
        await publisher.publish(topic, "after a rejection")
        raw.send(PubRec(outstanding[0].packet_id, 0x80))
        assert (await Device(raw).next()).payload == b"after a rejection"
        await publisher.publish(topic, "after PUBCOMP")
        raw.send(PubRec(outstanding[1].packet_id))
        assert (await raw.packet())[0] == 0x62
        assert await raw.until_pong() == b""
        raw.send(PubComp(outstanding[1].packet_id))
        assert (await Device(raw).next()).payload == b"after PUBCOMP"


async def connack_properties(address: MqttAddress, **said: Any) -> Properties:
    """The CONNACK properties for a CONNECT with these properties."""
    async with raw_connection(address, 5, properties=Properties(**said)) as raw:
        packet = READERS[PacketType.CONNACK](raw.connack[0], raw.connack[2:], ProtocolVersion.V5)
    assert isinstance(packet, ConnAck)
    return packet.properties


async def test_receive_maximum_of_the_gateway(gw1: MqttAddress, topic: str) -> None:
    """One PUBLISH at QoS 2 more than it allows is answered by DISCONNECT 0x93."""
    allowed = (await connack_properties(gw1)).receive_maximum
    assert allowed
    assert (await connack_properties(gw1, receive_maximum=7)).receive_maximum == allowed != 7
    async with raw_connection(gw1, 5) as raw:
        for packet_id in range(1, allowed + 2):
            raw.send(Publish(topic, b"x", 2, packet_id=packet_id))
        came = (await raw.until_end()).hex()
    assert re.fullmatch("(5002....)*e0..93.*", came), came[-200:]


@pytest.mark.mqtt(v5="3.1.2-24 3.1.2-25")
async def test_maximum_packet_size_of_a_subscriber(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress
) -> None:
    """A 99-byte packet arrives, a 100-byte one is silently dropped, and later ones arrive."""
    publisher = await connect(gw1)
    async with raw_connection(
        gw2, 5, properties=Properties(maximum_packet_size=99, receive_maximum=1)
    ) as raw:
        await Device(raw).subscribe("a", 1)
        for length in (91, 92, 1):
            assert await publisher.publish("a", b"x" * length) == 0
        for length in (91, 1):
            message = await Device(raw).next()
            assert len(message.payload) == length
            raw.send(PubAck(message.packet_id))
        await publisher.publish("a", b"x" * 60, properties=Properties(user_properties=(("k", "v" * 40),)))
        await publisher.publish("a", b"last")
        assert (await Device(raw).next()).payload == b"last"


@pytest.mark.mqtt(v5="3.1.2-24 3.9.2-1 3.14.2-3")
async def test_responses_respect_the_maximum_packet_size(gw1: MqttAddress) -> None:
    """With a limit of 20 bytes, rejections omit the reason string that they otherwise have."""
    for limit, ends in ((20, "e00181|e0028100"), (None, "e0..81..1f.*")):
        async with raw_connection(gw1, 5, properties=Properties(maximum_packet_size=limit)) as raw:
            if limit:
                assert len(raw.connack) <= limit
            raw.send(Unsubscribe(1, ("nope",)))
            assert (await raw.packet()).hex() == "b00400010011"
            raw.send("820E00020000 082473686172652F67 00")  # $share/g, which lacks its filter
            assert re.fullmatch(ends.replace("81", "8[12f]"), (await raw.until_end()).hex())


ONE = Properties(topic_alias=1)


@pytest.mark.mqtt(v5="3.3.2-7")
@pytest.mark.also_real
async def test_topic_aliases(connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str) -> None:
    """An alias can be reassigned."""
    subscriber = await connect(gw2)
    await subscriber.subscribe(f"{topic}/+", qos=1)
    async with raw_connection(gw1, 5) as raw:
        for number, name in enumerate((f"{topic}/a", "", f"{topic}/b", ""), 1):
            raw.send(Publish(name, b"%d" % number, 1, packet_id=number, properties=ONE))
            assert (await raw.packet())[0] == 0x40
        came = [(message.topic, message.payload) for message in await subscriber.take(4)]
    assert sorted(came) == [
        (f"{topic}/a", b"1"),
        (f"{topic}/a", b"2"),
        (f"{topic}/b", b"3"),
        (f"{topic}/b", b"4"),
    ]
    assert all(message.properties.topic_alias is None for message in subscriber.inbox)


async def test_topic_aliases_do_not_outlive_their_connection(
    gw1: MqttAddress, gw2: MqttAddress, topic: str, client_id: str
) -> None:
    """Aliases do not survive a reconnect, even if the session does."""
    async with device(gw1, client_id, V5) as here:
        here.raw.send(Publish(topic, b"x", 1, packet_id=1, properties=ONE))
        here.raw.send(Publish("", b"x", 1, packet_id=2, properties=ONE))
        assert [(await here.next()).packet_id, (await here.next()).packet_id] == [1, 2]
    for address in (gw1, gw2):
        async with device(address, client_id, V5) as here:
            assert here.session_present
            here.raw.send(Publish("", b"x", 1, packet_id=1, properties=ONE))
            assert re.fullmatch("e0..82.*", (await here.raw.until_end()).hex())


async def test_a_slow_mqtt_3_device_reads_each_pingresp_in_time(connect, gw1, gw2, topic, client_id):
    """It needs 25 ms for each packet, and so 15 s for the burst."""
    keep_alive, count, loop = 5, 600, asyncio.get_running_loop()
    async with raw_connection(gw1, 4, client_id, clean_start=False, keep_alive=keep_alive) as raw:
        raw.send(Subscribe(1, (Subscription(topic, 1),)))
        await raw.packet()
        publisher = await connect(gw2)
        await asyncio.gather(*(publisher.client.publish(topic, b"", 1) for _ in range(count)))
        received, pinged_at, busy_until = 0, None, loop.time()
        while received < count:
            if pinged_at is None:
                raw.send("C000")
                pinged_at = loop.time()
            packet = await Device(raw).next()
            assert loop.time() - pinged_at < keep_alive
            busy_until += 0.025
            await asyncio.sleep(busy_until - loop.time())
            if isinstance(packet, Publish):
                raw.send(PubAck(packet.packet_id))
                received += 1
            else:
                pinged_at = None
