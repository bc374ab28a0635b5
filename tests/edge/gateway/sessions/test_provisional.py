"""Provisional connections, with a real spool and a session owner that the test plays."""

import asyncio

import pytest

from edge.gateway.sessions.provisional.clients import SpoolingClients
from edge.gateway.spool.spool import Spool
from edge.mqtt.inflight import Inbound, Session
from edge.mqtt.packets import Disconnect, Publish, PubRel, Subscribe, Subscription, Will
from edge.mqtt.properties import Properties
from edge.mqtt.states import State
from edge.mqtt.writing import write_packet
from sluicemq.contracts.link.port import FENCED, InboundMessage, Result
from sluicemq.contracts.session_event import DisconnectWanted, Rejected
from tests.edge.gateway.access.harness import until
from tests.edge.gateway.sessions.test_clients import V5, Harness, persistent

WILL = Will("t", b"gone")
PERSISTENT = {"clean_start": False, "properties": persistent(60)}
SUBSCRIBE = Subscribe(9, (Subscription("f" * 1_000, 1),))


class Site(Harness):
    def __init__(self, directory):
        super().__init__(is_remote=True)
        self.spool, self.handled, self.wills, self.session = Spool(directory, "edge", 1 << 20), [], [], None
        self.spool.publish = lambda message: self.wills.append(message.payload)
        self.context.config.spool_qos2 = False
        self.clients = SpoolingClients(self.context, self.registry, self, self, self.spool, lambda _: False)
        self.clients.go_offline()

    async def accept(self, **fields):
        connection = self.connect(**fields)
        await until(lambda: connection.core.state is State.CONNECTED)
        return connection

    def send(self, _client_id, event, done=None):
        self.said.append(event)
        self.results.append(done)

    def resume(self, _connection, _granted, accept):
        accept(self.session)

    def registered(self, _connection):
        self.handled.append("registered")

    def publish_received(self, connection, packet):
        connection.has_published = True
        self.handled.append(packet.topic)

    def subscribe_received(self, _connection, _event):
        self.handled.append("subscribe")

    def release_received(self, _connection, _event):
        self.handled.append("release")


@pytest.fixture
async def site(tmp_path):
    site = Site(tmp_path)
    yield site
    await site.spool.close()


def send(connection, *packets):
    connection.data_received(b"".join(write_packet(packet, V5) for packet in packets))


async def test_a_reconnect_loop_accumulates_nothing(site):
    for number in range(20):
        connection = await site.accept(client_id=f"c{number}", will=WILL)
        send(connection, SUBSCRIBE, Publish("t", b""), Disconnect())
    assert site.handled == ["t"] * 20
    assert (site.said, site.wills, len(site.registry), site.spool.notes) == ([], [], 0, {})


async def test_publishes_pass_a_subscribe_only_while_offline(site):
    connection = await site.accept()
    send(connection, SUBSCRIBE, Publish("offline", b""))
    site.clients.go_online()
    site.grant()
    send(connection, Publish("online", b""))
    assert site.handled == ["offline", "registered", "subscribe"]
    site.clients.go_offline()
    await until(lambda: site.handled[-1] == "online")


async def test_a_client_with_too_many_deferred_changes_reconnects_when_the_link_returns(site):
    connection = await site.accept(will=WILL)
    send(connection, *[SUBSCRIBE] * 500, Publish("t", b""))
    site.clients.go_online()
    site.grant()
    assert (site.handled, connection.core.state) == (["t", "registered"], State.CLOSED)
    assert not site.said[-1].is_will_left


async def test_qos2_waits_for_the_sessions_exchanges(site):
    connection = await site.accept(**PERSISTENT)
    send(connection, PubRel(1), Publish("repeated", b"", 2, packet_id=2), Publish("new", b"", 2, packet_id=3))
    site.session = Session(1, 1)
    for packet_id in (1, 2):
        site.session.inbound.put(packet_id, Inbound.QOS_2_CONFIRMED)
    site.clients.go_online()
    site.grant()
    await until(lambda: "new" in site.handled)
    assert site.handled == ["registered", "release", "new"]


@pytest.mark.parametrize("is_online", [False, True])
async def test_a_session_that_began_offline_continues(site, is_online):
    send(await site.accept(**PERSISTENT), Disconnect())
    connection = site.connect(**PERSISTENT) if is_online else await site.accept(**PERSISTENT)
    site.clients.go_online()
    site.grant(session_present=False)
    assert (connection.core.state, connection.handle.session_present) == (State.CONNECTED, True)
    assert "local-session/id" not in site.spool.notes


async def test_a_new_session_that_has_lost_its_subscribe_begins_again(site):
    send(first := await site.accept(**PERSISTENT), SUBSCRIBE)
    second = await site.accept(**PERSISTENT)
    assert (first.handle.session_present, second.handle.session_present) == (False, True)
    site.clients.go_online()
    site.grant(session_present=False)
    assert (second.core.state, site.said[-1].expiry) == (State.CLOSED, 0)
    site.clients.go_offline()
    assert not (await site.accept(**PERSISTENT)).handle.session_present


async def test_a_session_that_the_edge_did_not_know_is_kept_without_its_exchanges(site):
    await site.accept(**PERSISTENT)
    site.clients.go_online()
    site.grant(session_present=True, inbound=(7,))
    assert site.words() == ["ConnectRequested", "ExchangesChanged", "ConnectionEnded"]
    assert site.said[-1].expiry == 60


@pytest.mark.parametrize("is_online", [False, True])
@pytest.mark.parametrize("moved", [False, True])
async def test_a_clean_start_offline_releases_the_old_sessions_exchanges(site, is_online, moved):
    """Otherwise a new message with packet id 7 is dropped as a duplicate. Those from another node may be newer."""
    send(await site.accept(clean_start=True, properties=persistent(60)), Disconnect())
    connection = site.connect(**PERSISTENT) if is_online else await site.accept(**PERSISTENT)
    site.clients.go_online()
    site.grant(session_present=True, moved=moved, inbound=(7,))
    assert site.words()[1:] == ([] if moved else ["ExchangesChanged", "ConnectionEnded"])
    assert connection.core.state is (State.CONNECTED if moved else State.CLOSED)


async def fill(spool):
    for _ in range(2):
        spool._writer.add(InboundMessage("t", bytes(1 << 20), 1, False, [], "other"), lambda _: None)
    await until(lambda: spool._writer.obstacle)


async def test_a_full_spool_does_not_hold_up_the_connack_of_a_clean_session(site):
    site.context.config.spool_qos2 = True
    await fill(site.spool)
    assert not (await site.accept()).handle.session_present


@pytest.mark.integration
async def test_connects_do_not_accumulate_behind_a_full_spool(site, monkeypatch):
    monkeypatch.setattr("edge.gateway.sessions.provisional.clients._MAX_UNWRITTEN", 3)
    await fill(site.spool)
    for number in range(3):
        send(await site.accept(client_id=f"c{number}", will=WILL), Disconnect())
    assert site.connect(will=WILL).core.state is State.CLOSED
    site.spool._writer._max_bytes *= 4
    await until(lambda: not site.spool._writer.obstacle)
    await site.accept(will=WILL)


async def test_a_disconnect_waits_for_acknowledgements(site):
    connection = await site.accept()
    connection.held_bytes = 1
    connection.unconfirmed.append(object())
    site.clients.go_online()
    site.clients.rejected(Rejected(connection.id, 0x8E))
    send(connection, Publish("ignored", b""))
    assert (connection.core.state, site.handled) == (State.CONNECTED, [])
    connection.held_bytes = 0
    connection.settled()
    await until(lambda: connection.core.state is State.CLOSED)


@pytest.mark.parametrize(("clean_start", "wills"), [(False, []), (True, [b"gone"])])
async def test_a_delayed_will_ends_with_the_next_connection(site, clean_start, wills):
    await site.accept(will=Will("t", b"gone", properties=Properties(will_delay_interval=30)), **PERSISTENT)
    await site.accept(clean_start=clean_start)
    assert (site.wills, site.spool.notes) == (wills, {})


@pytest.mark.parametrize(("result", "wills"), [(Result(), []), (FENCED, [b"gone"])])
async def test_the_will_of_a_connect_in_flight_has_one_publisher(site, result, wills):
    site.clients.go_online()
    connection = site.connect(will=WILL)
    site.clients.go_offline()
    await asyncio.sleep(0)
    connection.connection_lost(None)
    site.results[0](result)
    assert (site.wills, site.said[-1].is_will_left) == (wills, True)


async def test_a_client_announces_itself_again_after_its_earlier_will(site):
    site.clients.go_online()
    site.connected(will=WILL)
    site.clients.go_offline()
    send(await site.accept(will=WILL), Publish("t", b"here"))
    site.clients.go_online()
    site.grant()
    assert site.words() == ["ConnectionEnded", "ConnectRequested", "ConnectionEnded"]
    assert (site.said[0].is_will_left, site.said[2].is_will_left, site.wills) == (True, False, [])


@pytest.mark.parametrize("fields", [{}, {"will": WILL}, PERSISTENT])
async def test_only_a_client_without_state_survives_the_release_of_its_session(site, fields):
    site.clients.go_online()
    connection = site.connected(**fields)
    site.clients.disconnect_wanted(DisconnectWanted("id", connection.id, is_lost=True))
    site.clients.fence_all()
    assert (connection.core.state, site.wills) == (State.CLOSED if fields else State.CONNECTED, [])


async def test_sessions_and_wills_survive_a_crash(tmp_path):
    site = Site(tmp_path)
    await site.accept(will=WILL, **PERSISTENT)
    await site.spool.close()
    for wills in ([b"gone"], []):
        site = Site(tmp_path)
        assert (await site.accept(**PERSISTENT)).handle.session_present
        await site.spool.close()
        assert site.wills == wills
