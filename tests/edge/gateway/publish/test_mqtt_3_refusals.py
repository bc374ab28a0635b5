"""MQTT 3 has no negative acknowledgement, so a publish that is dropped must end the connection."""

from contextlib import closing

import pytest

from edge.mqtt.packets import Connect, Publish
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.identity.answers import Rules
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import open_database
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.live.peers import V3_1, V3_1_1, Peer
from tests.live.raw import raw_connection

pytestmark = [pytest.mark.integration, pytest.mark.simulated]

DROPPED = (
    "$delayed/5s/x",
    "$delayed/5",
    "$delayed/5/$SYS/x",
    "$delayed/5/$tenant/acme/$SYS/x",
    "$exclusive/x",
    "$SYS/x",
    "$SYS/broker/connection/another/state",
    "$tenant/acme/$SYS/clients/pump/state",
)
STATE = "$SYS/broker/connection/shed/state"


async def answer_to(address, version: ProtocolVersion, packet: Publish, **fields) -> bytes:
    """All that the node sends after CONNACK, until it closes the connection."""
    async with raw_connection(address) as raw:
        raw.version = version
        raw.send(Connect("shed", version, **fields))
        assert (await raw.packet())[3] == 0
        raw.send(packet)
        return await raw.until_end()


async def test_neither_a_dropped_publish_nor_its_resend_is_acknowledged(start):
    _, address = await start("gw1")
    for topic in DROPPED:
        assert await answer_to(address, V3_1, Publish(topic, b"x", 0)) == b""
        for qos in 1, 2:
            for is_resend in False, True:
                packet = Publish(topic, b"x", qos, dup=is_resend, packet_id=7)
                assert await answer_to(address, V3_1_1, packet, clean_start=False) == b"", (topic, qos)


async def test_rules_that_omit_a_bridges_notice_do_not_lock_it_out(start, tmp_path, monkeypatch):
    monkeypatch.setenv("SLUICEMQ_AUTH_PROVIDERS", "basic")
    url = f"sqlite:///{tmp_path}/identity.db"
    with closing(open_database(url)) as database:
        rules = Rules(publish=("(?filter)sensors/#",))
        StoredCredentials(database).add(BasicCredentials(name="shed", username="shed", rules=rules))
    _, address = await start("gw1", database=url)
    bridge = await Peer.connect(address, V3_1_1, "shed", user_name="shed")
    await bridge.publish(STATE, "1", retain=True)
    assert await bridge.publish("sensors/door", "open") == 0
    bridge.client.drop()
    data = Publish(STATE, b"more than a notice", 1, packet_id=1)
    assert await answer_to(address, V3_1_1, data, user_name="shed") == b""
