"""What a gateway has accepted is answered before the connection ends. Otherwise a client would resend it for ever."""

from dataclasses import replace

import pytest

from edge.mqtt.packets import Connect, Disconnect, PubAck, Publish, PubRec
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.writing import write_packet
from tests.edge.mqtt.test_reading import read_all
from tests.live.raw import raw_connection

pytestmark = pytest.mark.integration

ENDINGS = {
    "a wildcard in a topic": lambda valid, _: valid.replace(b"/x", b"/#"),
    "too large a packet": lambda *_: b"\x32\xff\xff\xff\x7f",
    "a second CONNECT": lambda _, version: write_packet(Connect("again", version), version),
    "a reserved packet type": lambda *_: b"\x00\x00",
}


@pytest.mark.also_real
@pytest.mark.parametrize("ending", ENDINGS)
@pytest.mark.parametrize(("version", "is_clean"), [(4, True), (4, False), (5, True)])
@pytest.mark.parametrize("qos", [1, 2])
async def test_publishes_before_a_bad_packet_are_acknowledged(gw2, topic, ending, version, is_clean, qos):
    version = ProtocolVersion(version)
    good = [Publish(topic, b"good", qos, packet_id=number) for number in (1, 2, 3)]
    bad = ENDINGS[ending](write_packet(replace(good[0], packet_id=4), version), version)
    async with raw_connection(gw2, version, clean_start=is_clean) as raw:
        raw.send(b"".join(write_packet(packet, version) for packet in good) + bad)
        answers = read_all([await raw.until_end()], version)
    assert answers[:3] == [(PubAck if qos == 1 else PubRec)(packet.packet_id) for packet in good]
    assert [type(packet) for packet in answers[3:]] == ([Disconnect] if version == 5 else [])
