"""The loads' hand-built packets agree with the broker's codec, and their framing survives any split."""

import pytest

from bench.load import packets
from edge.mqtt.packets import Connect, Publish, Subscribe, Subscription, Unsubscribe
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.writing import write_packet

V4 = ProtocolVersion.V3_1_1
SIZES = [0, 120, 125, 126, 127, 128, 16_384, 70_000]


def split_in_pieces(split, data, size):
    found, rest = [], b""
    for start in range(0, len(data), size):
        whole, rest = split(rest + data[start : start + size])
        found += whole
    assert rest == b""
    return found


def test_connect_and_subscribe_are_those_of_the_codec():
    connect = Connect("a", V4, clean_start=False, keep_alive=300, user_name="u", password=b"p")
    assert packets.connect("a", 300, clean=False, login=("u", "p")) == write_packet(connect, V4)
    subscribe = Subscribe(1, (Subscription("a/#", 1), Subscription("b", 1)))
    assert packets.subscribe("a/#", "b") == write_packet(subscribe, V4)
    assert packets.unsubscribe("a", 7) == write_packet(Unsubscribe(7, ("a",)), V4)


@pytest.mark.parametrize("qos", [0, 1, 2])
def test_a_publish_is_that_of_the_codec(qos):
    publish = Publish("t", b"x", qos, retain=True, packet_id=7 if qos else 0)
    assert packets.publish("t", b"x", 7, qos=qos, retain=True) == write_packet(publish, V4)


@pytest.mark.parametrize("piece", [1, 7, 1_000_000])
def test_publishes_are_read_back_and_acknowledged(piece):
    payloads = [b"x" * size for size in SIZES]
    data = b"".join(packets.publish("t", payload, 258) for payload in payloads)
    assert data == b"".join(write_packet(Publish("t", payload, 1, packet_id=258), V4) for payload in payloads)
    read = [packets.read_publish(*packet) for packet in split_in_pieces(packets.split, data, piece)]
    assert read == [(b"t", payload, b"\x40\x02\x01\x02") for payload in payloads]
