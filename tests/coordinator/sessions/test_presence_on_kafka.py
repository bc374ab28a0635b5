"""What gateways write to the log of publishes when presence is on."""

import asyncio
import json
import time
from contextlib import closing

import pytest

from coordinator.sessions.presence_publications import PresencePublications
from edge.mqtt.packets import Subscription
from sluicemq.contracts import publish_record
from sluicemq.contracts.presence_record import topic_of
from sluicemq.formats.system_topics import PRESENCE
from sluicemq.identity.answers import Rules
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import open_database
from sluicemq.identity.passwords import hash_password
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.kafka_io.clients import new_producer
from tests.coordinator.intake.test_inbox import committed
from tests.coordinator.sessions.test_cluster import join
from tests.live.peers import eventually

pytestmark = [pytest.mark.integration, pytest.mark.simulated]


def published(cluster, client_id):
    return [
        record
        for record in committed(cluster, cluster.topics.publishes)
        if record.topic == topic_of(client_id)
    ]


def reasons(cluster, client_id):
    return [json.loads(message.payload)["reason"] for message in published(cluster, client_id)]


@pytest.mark.also_real
async def test_a_stopping_gateway_reports_its_clients(start, cluster, monkeypatch):
    prepare, longest = PresencePublications.prepare, "\x01" * 65_535
    monkeypatch.setattr("coordinator.sessions.service._APPLY_SECONDS", 120)
    inbox = new_producer(cluster.kafka)
    for topic in (topic_of("popular"), f"$delayed/0/{topic_of('popular')}"):
        inbox.produce(cluster.topics.inbox, b'{"reason":"from the inbox"}', topic.encode())
    assert not inbox.flush(60)
    gateway, address = await start("gw1", presence=True)
    clients = [await join(address, "backend", 600)]
    await clients[0].subscribe(Subscription(PRESENCE, 1))
    clients += [await join(address, name, user_name=name) for name in (longest, "popular", "popular")]
    with monkeypatch.context() as slow:
        slow.setattr(PresencePublications, "prepare", lambda *given: time.sleep(1) or prepare(*given))
        await gateway.stop()
    await asyncio.gather(*(client.ended for client in clients))
    assert reasons(cluster, longest) == ["new_session", "server_shutting_down"]

    _, address = await start("gw2", presence=True)
    client = await join(address, "popular")
    await client.disconnect()
    await eventually(lambda: "normal" in reasons(cluster, "popular"), "the last message")
    expected = "new_session takenover new_session server_shutting_down new_session normal"
    assert reasons(cluster, "popular") == expected.split()
    # No router has read the subscription, so each message must carry its route (I2).
    for message in published(cluster, longest) + published(cluster, "popular"):
        assert message.routes == (publish_record.RouteHit(PRESENCE, "backend", "device"),)


async def test_subscribe_rules_decide_who_gets_presence(start, cluster, tmp_path, monkeypatch):
    filters = (PRESENCE, topic_of("own"), topic_of("secret"))
    granted = {
        "unlimited": (None, ()),
        "backend": ((f"(?filter){PRESENCE}",), filters),
        "wildcard": (("(?filter)#",), ()),
        "own": (("(?filter)$SYS/clients/${clientid}/state",), (topic_of("own"),)),
        "denied": ((f"(?filter){PRESENCE}", f"(?deny){topic_of('secret')}"), (topic_of("own"),)),
    }
    url, hashed = f"sqlite:///{tmp_path}/identity.db", hash_password(b"right")
    with closing(open_database(url)) as database:
        for name, (rules, _) in granted.items():
            StoredCredentials(database).add(
                BasicCredentials(name=name, username=name, password_hash=hashed, rules=Rules(subscribe=rules))
            )
    monkeypatch.setenv("SLUICEMQ_AUTH_PROVIDERS", "basic")
    _, address = await start("gw1", presence=True, database=url)
    for name, (_, allowed) in granted.items():
        client = await join(address, name, 600, user_name=name, password=b"right")
        codes = await client.subscribe(*(Subscription(filter, 1) for filter in filters))
        assert codes == tuple(1 if filter in allowed else 0x87 for filter in filters), name
        await client.disconnect()
    client = await join(address, "secret", user_name="wildcard", password=b"right")
    [online] = await asyncio.to_thread(published, cluster, "secret")
    assert {route.node for route in online.routes} == {"backend"}
    await client.disconnect()
