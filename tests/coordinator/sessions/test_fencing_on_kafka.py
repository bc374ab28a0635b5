"""A node is cut off in the middle of a produce request, and its client continues on another node."""

import asyncio
import threading

import pytest

from bench.relay import KafkaRelay, _ClientSocket
from coordinator.sessions.membership import AbsenceTracker
from edge.client import Client, new_session
from edge.mqtt.packets import Connect, Subscription, Will
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.contracts.link.port import Log
from tests.coordinator.publishing.test_batch_publisher import records
from tests.coordinator.sessions.test_cluster import appended, join, present
from tests.live.peers import eventually, within

pytestmark = pytest.mark.system

HELD = b"Zq7#Xv9~K"  # no part of it repeats, so that it survives compression


class HoldingRelay(KafkaRelay):
    """Stalls before the first request that contains `marker`, and delivers that request when it resumes."""

    def __init__(self, broker):
        super().__init__(broker)
        self.marker, self.holds = None, threading.Event()


class InspectedSocket(_ClientSocket):
    def data_received(self, data):
        relay = self._relay
        if relay.marker and relay.marker in data and not relay.holds.is_set():
            relay.stall()
            relay.holds.set()
        super().data_received(data)


@pytest.fixture
def relays(cluster, monkeypatch):
    monkeypatch.setattr("bench.relay._ClientSocket", InspectedSocket)
    with HoldingRelay(cluster.kafka) as a, HoldingRelay(cluster.kafka) as b, HoldingRelay(cluster.kafka) as c:
        yield a, b, c


async def resume(address, name, session):
    connect = Connect(name, ProtocolVersion.V3_1_1, clean_start=False)
    return await within(Client.connect(address.host, address.port, connect, session=session))


async def publish_and_move(name, relay, client, elsewhere):
    relay.marker = HELD
    acknowledged = [
        client.publish(name, HELD, 2, retain=True),
        client.publish(f"$delayed/999/{name}", name.encode(), 2),
        client.publish(name, bytes(1_000_000), 2),
    ]
    await eventually(relay.holds.is_set, "the produce request")
    client.ignore()
    moved = await resume(elsewhere, name, client.session)
    assert present(moved)
    await within(moved.subscribe(Subscription("t", 1)))
    await within(asyncio.gather(*acknowledged, moved.publish(name, b"newer", 2, retain=True)))
    relay.resume()
    await within(client.ended)  # I7
    await within(moved.disconnect())


async def drop_and_move(name, relay, client, elsewhere):
    relay.marker = b"will_left"
    client.drop()
    await eventually(relay.holds.is_set, "the event that triggers the will")
    moved = await within(join(elsewhere, name))
    await within(moved.publish(name, b"newer", 1, retain=True))
    relay.resume()
    await within(moved.disconnect())


@pytest.mark.parametrize(
    "recovery", [0, pytest.param(3_600, marks=pytest.mark.long)], ids=["lost", "absent while Kafka recovers"]
)
async def test_late_qos_2_messages_wills_and_tombstones_do_no_harm(
    relays, start, cluster, monkeypatch, recovery
):
    judge = AbsenceTracker.judge
    monkeypatch.setattr("coordinator.sessions.membership.RECOVERY", recovery)
    monkeypatch.setattr(
        AbsenceTracker, "judge", lambda it, *seen: it.disturbed(seen[-1] - 60) or judge(it, *seen)
    )
    (gateway, elsewhere), (_, combined), (_, edge), (_, other) = await asyncio.gather(
        start("gw0"),
        start("gw1", kafka=relays[0].bootstrap),
        start("edge1", "edge", kafka=relays[1].bootstrap),
        start("gw2", kafka=relays[2].bootstrap),
    )
    first, second = await resume(combined, "gw", new_session()), await resume(edge, "edge", new_session())
    third = await join(other, "will", will=Will("will", HELD, 1, retain=True))
    await asyncio.gather(
        publish_and_move("gw", relays[0], first, elsewhere),
        publish_and_move("edge", relays[1], second, elsewhere),
        drop_and_move("will", relays[2], third, elsewhere),
    )
    # Each node works again, and these messages follow whatever it still had queued.
    for name, address in (("gw", combined), ("edge", edge), ("will", other)):
        back = await resume(address, name, new_session())
        await within(back.publish(name, b"back", 2))
        back.drop()

    topics = cluster.topics
    published, retained = records(cluster, topics.publishes), records(cluster, topics.retained)
    moved = [HELD, bytes(9), b"newer", b"back"]
    expected = {b"gw": moved, b"edge": moved, b"will": [HELD, b"newer", b"back"]}
    assert {
        key: [record.value()[:9] for record in published if record.key() == key] for key in expected
    } == expected
    for key in expected:
        assert [record.value() for record in retained if record.key() == key] == [HELD, b"newer"]
    assert sorted(record.value() for record in records(cluster, topics.delayed)) == [b"edge", b"gw"]

    def latest(topic, key):
        return [record.value() for record in records(cluster, topic) if record.key() == key][-1]

    await eventually(lambda: b'"offline"' in latest(topics.sessions, b"gw"), "the connection's end")
    route = latest(topics.subscriptions, b"gw\0t")
    await appended(gateway, Log.SUBSCRIPTIONS, b"gw\0t", None)
    await eventually(
        lambda: latest(topics.subscriptions, b"gw\0t") == route, "the repair of a late tombstone"
    )
