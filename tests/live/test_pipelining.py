"""Packets take effect in order although the client waits for no answer (I15)."""

import socket

import pytest

from edge.mqtt.packets import ConnAck, Connect, Disconnect, Publish, PubRel, Subscribe, Subscription, Will
from edge.mqtt.writing import write_packet
from tests.live.device import device
from tests.live.peers import V3_1_1
from tests.live.raw import raw_connection

pytestmark = pytest.mark.integration


def encode(*packets):
    return b"".join(write_packet(packet, V3_1_1) for packet in packets)


def send_and_close(address, *packets):
    with socket.create_connection((address.host, address.port)) as client:
        client.sendall(encode(*packets))


@pytest.mark.parametrize("clean", [True, False])
@pytest.mark.also_real
async def test_publishes_before_a_close_arrive(connect, gw1, gw2, topic, client_id, clean):
    subscriber = await connect(gw2)
    await subscriber.subscribe(topic)
    hello = Connect(client_id, clean_start=clean, will=Will(topic, b"will"))
    publishes = [Publish(topic, b"%d" % qos, qos, packet_id=qos) for qos in (2, 1, 0)]
    for _ in range(3):
        send_and_close(gw1, hello, *publishes, PubRel(2), Disconnect())
    assert await subscriber.payloads(9) == ["2", "1", "0"] * 3
    send_and_close(gw1, hello, *publishes)
    assert await subscriber.payloads(4) == ["2", "1", "0", "will"]


async def test_a_lone_connect_before_a_close_creates_the_session(gw1, gw2, client_id):
    async with raw_connection(gw1) as first:
        first.send(Connect(client_id, clean_start=False))
        first.writer.write_eof()
        assert await first.until_end() == encode(ConnAck(session_present=False))
    async with raw_connection(gw2, 4, client_id, clean_start=False) as second:
        assert second.connack == encode(ConnAck(session_present=True))


async def test_a_retained_message_precedes_what_the_subscriber_publishes_next(gw1, topic, client_id):
    async with device(gw1, client_id, V3_1_1) as client:
        subscribe = Subscribe(1, (Subscription(topic),))
        client.raw.send(encode(Publish(topic, b"old", retain=True), subscribe, Publish(topic, retain=True)))
        packets = [await client.next() for _ in range(3)]
        assert [packet.payload for packet in packets if isinstance(packet, Publish)] == [b"old", b""]
