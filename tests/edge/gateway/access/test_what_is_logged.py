"""A node's log never holds a payload, a property or a password, at any level."""

import logging
from contextlib import closing, suppress

import pytest

from edge.client import ConnectionLostError
from edge.mqtt.packets import Will
from edge.mqtt.properties import Properties
from sluicemq.identity.answers import Rules
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import open_database
from sluicemq.identity.passwords import hash_password
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.live.peers import V3_1_1, V5, Peer
from tests.live.raw import raw_connection
from tests.sluicemq.identity.hashing import cheap_hashes

pytestmark = [pytest.mark.integration, pytest.mark.simulated]

MARK = "marked-secret"
TOPICS = ("up/accepted", "denied", "$SYS/x", "$delayed/5/up/late", "$delayed/5s/up/late")


async def test_no_accepted_refused_or_malformed_packet_is_logged(start, tmp_path, monkeypatch, caplog):
    monkeypatch.setenv("SLUICEMQ_AUTH_PROVIDERS", "basic")
    url = f"sqlite:///{tmp_path}/identity.db"
    with closing(open_database(url)) as database, cheap_hashes():
        hashed = hash_password(MARK.encode())
        rules = Rules(publish=("up/.*",))
        StoredCredentials(database).add(
            BasicCredentials(name="ann", username="ann", password_hash=hashed, rules=rules)
        )
    caplog.set_level(logging.DEBUG)
    _, address = await start("gw1", database=url)
    properties = Properties(user_properties=(("key", MARK),), correlation_data=MARK.encode())
    for version, fields in (V5, {"properties": properties}), (V3_1_1, {}):
        for password in MARK.encode(), f"wrong-{MARK}".encode():
            for topic in TOPICS:
                with suppress(ConnectionLostError):
                    will = Will("up/gone", MARK.encode())
                    peer = await Peer.connect(address, version, user_name="ann", password=password, will=will)
                    try:
                        await peer.publish(topic, MARK, retain=True, **fields)
                    finally:
                        peer.client.drop()
    async with raw_connection(address) as raw:
        raw.writer.write(bytes([0x10, len(MARK)]) + MARK.encode())
        await raw.until_end()
    logged = caplog.text + "".join(repr(vars(record)) for record in caplog.records)
    assert "connected from" in logged
    assert MARK not in logged
    assert hashed not in logged
