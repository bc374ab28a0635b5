"""The retained messages of automatic subscriptions precede the answer to a publish that follows the CONNECT (I15)."""

import pytest

from edge.mqtt.packets import Connect, PubAck
from tests.live.device import Device
from tests.live.peers import Peer
from tests.live.raw import raw_connection
from tests.live.test_initial_messages import publish_many, request, topics_before
from tests.live.test_pipelining import encode

pytestmark = [pytest.mark.integration, pytest.mark.simulated]

RULES = '[{"filter": "to/${clientid}/#"}]'


async def test_they_come_first_on_both_roles(start):
    gateways = [(await start(role, role, auto_subscribe=RULES))[1] for role in ("combined", "edge")]
    publisher, topics = await Peer.connect(gateways[0]), [f"to/c/{number:02}" for number in range(40)]
    await publish_many(publisher, topics, bytes(50_000), retain=True)
    publisher.client.drop()
    for gateway in gateways:
        async with raw_connection(gateway) as raw:
            raw.send(encode(Connect("c"), request("c")))
            raw.connack = await raw.packet()
            assert sorted(await topics_before(Device(raw), PubAck(9))) == topics
