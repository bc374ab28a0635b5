"""The gateway's session events and their order, with a fake session owner."""

import asyncio
from collections.abc import Callable
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from coordinator.sessions.ownership import QUOTA_EXCEEDED
from edge.gateway.connections.connection import Connection, Outbox
from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.limits.settings import ExpiryLimits
from edge.gateway.link.clock import ClusterClock
from edge.gateway.sessions.clients import Clients
from edge.gateway.settings.client_types import ClientTypes
from edge.mqtt.limits import ServerLimits
from edge.mqtt.packets import ConnAck, Connect, Disconnect, Will
from edge.mqtt.properties import NO_PROPERTIES, Properties
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from edge.mqtt.writing import write_packet
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.session_event import (
    NEVER,
    ConnectionEnded,
    ConnectRequested,
    DisconnectWanted,
    Granted,
    Rejected,
    SessionEvent,
    Subscription,
)
from sluicemq.contracts.will_record import Will as WillRecord
from sluicemq.telemetry.counters import Counters
from tests.edge.mqtt.test_reading import read_all
from tests.links import FakeLink

if TYPE_CHECKING:
    from edge.mqtt.inflight import Session

V5 = ProtocolVersion.V5


class Harness:
    """A gateway's clients, and the events that they emit."""

    def __init__(self, persistence=True, longest=None, *, is_remote=False, presence=False):
        self.said: list[SessionEvent] = []
        self.resumed: list[tuple[Granted, Callable[[Session | None], None]]] = []
        self.results = []
        self.is_slow = False
        self.has_fed = True
        self.unfinished: list[Callable[[], None]] = []
        self.link, self.registry = FakeLink(is_remote=is_remote), ConnectionRegistry()
        config = SimpleNamespace(
            node="gw1",
            connection="unused",
            presence=presence,
            client_types=ClientTypes(),
            longest_sessions=longest or ExpiryLimits(),
        )
        context = SimpleNamespace(
            config=config,
            incarnation="boot",
            counters=Counters(),
            link=self.link,
            has_store=persistence,
            clock=ClusterClock(),
        )
        self.context = context
        self.clients = Clients(context, self.registry, self, self)
        self.outbox = Outbox()

    def send(self, client_id, event, done=None):
        self.said.append(event)
        self.results.append(done)
        events = SessionEvents(self.link)
        events.send(client_id, event)
        events.flush()

    def may_drain(self, _connection):
        return True

    def about_to_read(self) -> None:
        pass

    def leave(self, _connection: Connection, _is_persistent: bool, done: Callable[[], None]) -> None:
        if self.is_slow:
            self.unfinished.append(done)
        else:
            done()

    def detach(self, _connection: Connection, settled: Callable[[], None]) -> tuple[int, ...] | None:
        settled()
        return (3, 5) if self.has_fed else None

    def resume(
        self, _connection: Connection, granted: Granted, accept: Callable[[Session | None], None]
    ) -> None:
        self.resumed.append((granted, accept))
        accept(None)

    def connect(self, client_id: str = "id", version: ProtocolVersion = V5, **fields: Any) -> Connection:
        """A client sends its CONNECT."""
        connection = Connection(self, ServerLimits(), self.outbox, 1 << 20)  # type: ignore[arg-type] # below
        connection.data_received(write_packet(Connect(client_id, version, **fields), version))
        return connection

    def grant(self, **fields: Any) -> None:
        """The owner grants the latest request."""
        asked = [event for event in self.said if isinstance(event, ConnectRequested)][-1]
        answer: dict[str, Any] = {"session_present": False, "expiry": asked.expiry} | fields
        self.clients.granted(Granted("id", asked.connection, **answer))

    def connected(self, **fields: Any) -> Connection:
        """An accepted client."""
        connection = self.connect(**fields)
        self.grant()
        assert self.state(connection) is State.CONNECTED
        self.said.clear()
        return connection

    @staticmethod
    def state(connection: Connection) -> State:
        """A connection's state."""
        return connection.core.state

    def words(self) -> list[str]:
        """A summary of the emitted events."""
        return [type(event).__name__ for event in self.said]

    # the handler of its connections

    def connect_received(self, connection: Connection, event: Any) -> None:
        self.clients.connect(connection, event)

    def accepted(self, connection: Connection) -> None:
        pass

    def ended(self, connection: Connection, event: Any) -> None:
        self.clients.ended(connection, event)


def persistent(seconds: int) -> Properties:
    """The CONNECT properties of a persistent session."""
    return Properties(session_expiry_interval=seconds)


@pytest.mark.mqtt(v5="3.1.2-23")
@pytest.mark.parametrize(
    ("version", "fields", "persistence", "expiry"),
    [
        (V5, {"properties": persistent(60)}, True, 60),
        (V5, {"properties": persistent(60)}, False, 0),
        (V5, {"clean_start": False}, True, 0),
        (ProtocolVersion.V3_1_1, {"clean_start": False}, True, NEVER),
        (ProtocolVersion.V3_1_1, {"clean_start": True}, True, 0),
        (ProtocolVersion.V3_1, {"clean_start": False}, False, 0),
    ],
)
async def test_the_connect_request_carries_expiry_and_clean_start(
    version: ProtocolVersion, fields: dict[str, Any], persistence: bool, expiry: int
) -> None:
    harness = Harness(persistence)
    harness.connect(version=version, **fields)
    [asked] = harness.said
    assert isinstance(asked, ConnectRequested)
    assert (asked.expiry, asked.clean_start) == (expiry, fields.get("clean_start", True))


@pytest.mark.parametrize("is_there", [True, False])
async def test_an_existing_session_is_resumed_with_expiry_0(is_there: bool) -> None:
    harness = Harness()
    connection = harness.connect(clean_start=False)
    harness.grant(session_present=is_there)
    assert connection.handle is not None
    assert (connection.handle.is_persistent, connection.handle.expiry) == (is_there, 0)


async def test_a_disconnect_sets_the_session_expiry() -> None:
    harness = Harness()
    connection = harness.connected(properties=persistent(60))
    connection.data_received(write_packet(Disconnect(0, persistent(5)), V5))
    [ended] = harness.said
    assert isinstance(ended, ConnectionEnded)
    assert ended.expiry == 5


@pytest.mark.mqtt(v3="3.1.3-6", v5="3.1.3-6 3.1.3-7 3.2.2-16")
@pytest.mark.parametrize("version", [ProtocolVersion.V3_1_1, V5])
async def test_a_client_without_an_id_is_assigned_a_unique_one(version: ProtocolVersion) -> None:
    """It is treated as the client's own id, and returned to MQTT 5 clients."""
    harness = Harness()
    clients = [harness.connect("", version) for _ in range(50)]
    ids = {connection.client_id for connection in clients}
    assert len(ids) == 50
    assert "" not in ids
    for connection, asked in zip(clients, harness.said, strict=True):
        assert isinstance(asked, ConnectRequested)
        harness.clients.granted(
            Granted(connection.client_id, asked.connection, session_present=False, expiry=0)
        )
        [connack] = read_all(connection.core.data_to_send(), version)
        assert isinstance(connack, ConnAck)
        told = connack.properties.assigned_client_identifier
        assert told == (connection.client_id if version is V5 else None)
        assert harness.registry.connected(connection.client_id) is connection


@pytest.mark.mqtt(v5="4.12.0-1")
async def test_an_unsupported_authentication_method_is_rejected() -> None:
    harness = Harness()
    connection = harness.connect(properties=Properties(authentication_method="nobody knows it"))
    [connack] = read_all(connection.core.data_to_send(), V5)
    assert isinstance(connack, ConnAck)
    assert connack.reason_code == ReasonCode.BAD_AUTHENTICATION_METHOD
    assert connection.core.close_wanted
    assert harness.said == []


@pytest.mark.mqtt(v3="3.1.2-8 3.1.2-12", v5="3.1.2-8")
@pytest.mark.parametrize("will", [None, Will("t", b"gone")])
async def test_a_will_is_triggered_only_if_the_client_set_one(will: Will | None) -> None:
    harness = Harness()
    harness.connected(will=will).eof_received()
    assert triggered(harness) == [will is not None]


@pytest.mark.mqtt(v3="3.1.2-9 3.1.2-16 3.1.2-17", v5="3.1.2-14 3.1.2-15")
@pytest.mark.parametrize("retain", [False, True])
async def test_a_will_keeps_its_topic_payload_qos_and_retain(retain: bool) -> None:
    harness = Harness()
    harness.connect(will=Will("t", b"gone", 2, retain))
    will = harness.said[0].will
    assert (will.topic, will.payload, will.qos) == ("t", b"gone", 2)
    assert dict(will.headers)["retain"] == b"%d" % retain


@pytest.mark.mqtt(v3="3.1.4-2", v5="3.1.4-3")
async def test_an_older_connection_here_ends_first() -> None:
    harness = Harness()
    older = harness.connected()
    harness.connect()
    assert harness.state(older) is State.CLOSED
    assert harness.words() == ["ConnectionEnded", "ConnectRequested"]


async def test_a_takeover_waits_for_the_older_connections_pending_writes() -> None:
    harness = Harness()
    older = harness.connected(will=Will("t", b"gone"))
    harness.is_slow = True
    older.held_bytes = 100
    newer, newest = harness.connect(), harness.connect()
    assert harness.state(newer) is State.CLOSED  # it never requested a session
    assert harness.words() == []
    harness.unfinished.pop()()
    assert harness.words() == []
    older.held_bytes = 0
    assert older.settled is not None
    older.settled()
    assert harness.words() == ["ConnectionEnded", "ConnectRequested"]
    assert triggered(harness) == [True]
    harness.grant()
    assert harness.state(newest) is State.CONNECTED


@pytest.mark.parametrize("clean_start", [False, True])
async def test_a_connect_takes_effect_if_the_client_closes_before_the_grant(clean_start):
    harness = Harness()
    harness.connect(clean_start=clean_start, properties=persistent(60)).eof_received()
    assert harness.words() == ["ConnectRequested"]
    harness.grant()
    assert harness.words() == ["ConnectRequested", "ConnectionEnded"]
    assert harness.said[-1].expiry == 60  # None would withdraw the CONNECT
    assert len(harness.registry) == 0


async def test_a_client_that_is_rejected_before_the_grant_is_reported() -> None:
    harness = Harness()
    harness.connect(clean_start=False).reject(ReasonCode.SERVER_UNAVAILABLE)
    assert harness.words() == ["ConnectRequested", "ConnectionEnded"]
    harness.grant()  # it comes too late
    assert len(harness.registry) == 0


@pytest.mark.parametrize(
    ("granted", "was_fed", "told"),
    [
        ({}, False, ((), False)),
        ({}, True, ((3, 5), False)),
        ({"sent": (7,)}, False, ((), True)),
        ({"is_sent_unknown": True}, False, ((), True)),
        ({"sent": (7,)}, True, ((3, 5), False)),
        (None, False, ((), True)),
    ],
)
async def test_an_end_reports_sent_offsets_only_after_deliveries(
    granted: dict[str, Any] | None, was_fed: bool, told: tuple[tuple[int, ...], bool]
) -> None:
    """Otherwise the earlier offsets remain, as they do if the grant that carries them has not arrived."""
    harness = Harness()
    harness.has_fed = was_fed
    connection = harness.connect(clean_start=False, properties=persistent(60))
    if granted is not None:
        harness.grant(session_present=True, **granted)
    connection.disconnect(ReasonCode.SERVER_BUSY)
    ended = harness.said[-1]
    assert isinstance(ended, ConnectionEnded)
    assert (ended.sent, ended.is_unfed) == told


async def test_a_multipart_answer_is_reassembled() -> None:
    harness = Harness()
    connection = harness.connect()
    harness.grant(subscriptions=(Subscription("a"),), is_partial=True)
    assert harness.state(connection) is State.AWAITING_ACCEPT
    harness.grant(subscriptions=(Subscription("b"),), session_present=True)
    assert harness.state(connection) is State.CONNECTED
    [(granted, _)] = harness.resumed
    assert [subscription.filter for subscription in granted.subscriptions] == ["a", "b"]


async def test_a_disconnect_for_an_unknown_connection_is_answered() -> None:
    harness = Harness()
    harness.clients.disconnect_wanted(DisconnectWanted("id", "unknown"))
    [ended] = harness.said
    assert isinstance(ended, ConnectionEnded)
    assert (ended.connection, ended.expiry) == ("unknown", None)


def delayed(seconds: int) -> Will:
    """A will with a delay."""
    return Will(
        "t", b"gone", properties=Properties(will_delay_interval=seconds) if seconds else NO_PROPERTIES
    )


@pytest.mark.parametrize("is_remote", [False, True])
@pytest.mark.parametrize("delay", [0, 30])
@pytest.mark.parametrize("is_graceful", [False, True])
async def test_the_owner_is_told_whether_to_publish_the_will(is_remote, delay, is_graceful):
    harness = Harness(is_remote=is_remote)
    connection = harness.connected(will=delayed(delay), properties=persistent(60))
    if is_graceful:
        connection.data_received(write_packet(Disconnect(), V5))
    connection.connection_lost(None)
    [ended] = harness.said
    assert (ended.is_will_left, ended.expiry) == (not is_graceful, 60)
    assert len(harness.registry) == 0


@pytest.mark.parametrize("is_lost", [False, True])
async def test_a_takeover_triggers_the_will(is_lost) -> None:
    harness = Harness()
    connection = harness.connected(properties=persistent(60), will=delayed(5))
    harness.clients.disconnect_wanted(DisconnectWanted("id", connection.id, is_lost))
    assert triggered(harness) == [True]


def triggered(harness: Harness) -> list[bool]:
    """For each reported end, whether the owner is to publish the will."""
    return [event.is_will_left for event in harness.said if isinstance(event, ConnectionEnded)]


async def test_shutdown_triggers_the_wills_and_learns_where_their_events_are() -> None:
    harness = Harness()
    harness.connected(client_id="one", properties=persistent(60), will=delayed(5))
    harness.connected(client_id="two", will=delayed(0))
    harness.connected(client_id="three")
    harness.connect("four", will=delayed(0))
    harness.said.clear()
    await harness.clients.close(1.0)
    assert triggered(harness) == [True, True, False, False]
    assert len(harness.registry) == 0
    offsets = asyncio.create_task(harness.clients.awaited_ends.last_offsets(60))
    for offset, done in enumerate(filter(None, harness.results), 7):
        await asyncio.sleep(0)
        assert not offsets.done()
        done(Result(None, 3, offset))
    assert await offsets == {3: 8}


@pytest.mark.parametrize("is_remote", [False, True])
async def test_each_end_has_its_reason_and_a_gateway_with_presence_awaits_it(is_remote):
    harness = Harness(presence=True, is_remote=is_remote)
    left, drained, kicked, taken, lost, _ = (harness.connected(client_id=name) for name in "abcdef")
    harness.connect("waiting")
    harness.said.clear()
    left.data_received(write_packet(Disconnect(), V5))
    harness.clients.send_away(drained)
    for connection, fields in ((kicked, {"reason_code": 0x98}), (taken, {}), (lost, {"is_lost": True})):
        harness.clients.disconnect_wanted(
            DisconnectWanted(connection.client_id, connection.handle.id, **fields)
        )
    await harness.clients.close(1.0)
    reasons = "normal use_another_server kicked takenover node_lost server_shutting_down abandoned"
    assert [event.reason for event in harness.said] == reasons.split()
    assert sum(map(bool, harness.results)) == (0 if is_remote else 7)


async def test_the_owner_gets_the_will_with_the_connect() -> None:
    said = Properties(will_delay_interval=5, message_expiry_interval=10, content_type="text/plain")
    harness = Harness()
    harness.connect(will=Will("t", b"gone", 1, retain=True, properties=said))
    [asked] = harness.said
    assert isinstance(asked, ConnectRequested)
    assert asked.will == WillRecord(
        "t",
        b"gone",
        (
            ("client-id", b"id"),
            ("node", b"gw1"),
            ("protocol", b"5"),
            ("qos", b"1"),
            ("retain", b"1"),
            ("message-expiry", b"10"),
            ("content-type", b"text/plain"),
        ),
        5,
    )


async def test_a_gateway_that_may_be_lost_ends_its_connections() -> None:
    harness = Harness()
    harness.connected(client_id="one", will=delayed(0))
    harness.connected(client_id="two", properties=persistent(60), will=delayed(50))
    harness.connected(client_id="three", properties=persistent(60))
    harness.clients.fence_all()
    assert triggered(harness) == [True, True, False]


@pytest.mark.mqtt(v5="3.2.2-21")
@pytest.mark.parametrize(
    ("version", "fields", "expiry", "told"),
    [
        (V5, {"properties": persistent(60)}, 60, None),
        (V5, {"properties": persistent(101)}, 100, 100),
        (V5, {"properties": persistent(NEVER)}, 100, 100),
        (V5, {"clean_start": False}, 0, None),
        (ProtocolVersion.V3_1_1, {"clean_start": False}, 200, None),
        (ProtocolVersion.V3_1_1, {"clean_start": True}, 0, None),
    ],
)
async def test_session_expiry_is_capped_and_reported_to_the_client(
    version: ProtocolVersion, fields: dict[str, Any], expiry: int, told: int | None
) -> None:
    harness = Harness(longest=ExpiryLimits(100, 200))
    connection = harness.connect(version=version, **fields)
    [asked] = harness.said
    assert isinstance(asked, ConnectRequested)
    assert asked.expiry == expiry
    harness.grant()
    [connack] = read_all(connection.core.data_to_send(), version)
    assert isinstance(connack, ConnAck)
    assert connack.properties.session_expiry_interval == told


async def test_a_disconnect_cannot_exceed_the_session_expiry_cap() -> None:
    harness = Harness(longest=ExpiryLimits(100, 200))
    connection = harness.connected(properties=persistent(60))
    connection.data_received(write_packet(Disconnect(0, persistent(NEVER)), V5))
    [ended] = harness.said
    assert isinstance(ended, ConnectionEnded)
    assert ended.expiry == 100


@pytest.mark.parametrize(
    ("version", "said"), [(ProtocolVersion.V3_1_1, ReasonCode.SERVER_UNAVAILABLE), (V5, 0x97)]
)
async def test_a_client_above_the_session_quota_is_rejected(version: ProtocolVersion, said: int) -> None:
    harness = Harness()
    connection = harness.connect(version=version)
    [asked] = harness.said
    assert isinstance(asked, ConnectRequested)
    harness.clients.rejected(Rejected(asked.connection, QUOTA_EXCEEDED))
    [connack] = read_all(connection.core.data_to_send(), version)
    assert isinstance(connack, ConnAck)
    assert connack.reason_code == said
    assert harness.state(connection) is State.CLOSED
    assert harness.words() == ["ConnectRequested"]  # its end is not reported


async def test_an_administrative_disconnect_carries_its_reason() -> None:
    harness = Harness()
    connection = harness.connected()
    assert connection.handle is not None
    connection.core.data_to_send()
    wanted = DisconnectWanted("id", connection.handle.id, reason_code=ReasonCode.ADMINISTRATIVE_ACTION)
    harness.clients.disconnect_wanted(wanted)
    [told] = read_all(connection.core.data_to_send(), V5)
    assert told == Disconnect(ReasonCode.ADMINISTRATIVE_ACTION)
    assert harness.words() == ["ConnectionEnded"]


async def test_the_keep_alive_starts_at_the_connack(monkeypatch: pytest.MonkeyPatch) -> None:
    """A client need not ping while it waits for a slow grant."""
    harness, loop = Harness(), asyncio.get_running_loop()
    connection = harness.connect(keep_alive=5)
    granted_at = loop.time() + 20
    with monkeypatch.context() as patch:
        patch.setattr(loop, "time", lambda: granted_at)
        harness.grant()
    assert connection.core.deadline() == granted_at + 7.5


async def test_a_connect_that_waited_while_its_client_returned_does_not_take_over() -> None:
    harness = Harness()
    newer = harness.connected()
    stale = Connection(harness, ServerLimits(), harness.outbox, 1 << 20)
    stale.connect_sent_at = newer.handle.connected_at - 5
    stale.data_received(write_packet(Connect("id", V5), V5))
    assert (harness.state(newer), harness.state(stale)) == (State.CONNECTED, State.CLOSED)
    assert stale.core.data_to_send() == []
    assert harness.said == []


async def test_a_stopping_node_closes_waiting_connects_without_a_refusal() -> None:
    harness = Harness()
    connection = harness.connect()
    await harness.clients.close(1)
    assert harness.state(connection) is State.CLOSED
    assert connection.core.data_to_send() == []


@pytest.mark.parametrize(("pipelined", "has_closed"), [(b"", False), (b"\xe0\x00", True), (b"", True)])
@pytest.mark.parametrize("clean_start", [False, True])
async def test_a_request_is_repeated_unless_its_client_has_given_up(pipelined, has_closed, clean_start):
    here = Harness()
    connection = here.connect(clean_start=clean_start)
    connection.data_received(pipelined)
    if has_closed:
        connection.connection_lost(None)
    here.clients.rejected(Rejected(connection.id, 0x8E, wants_repeat=True))
    is_given_up = has_closed and not pipelined
    assert [request.may_repeat for request in here.said] == ([True] if is_given_up else [True, False])
