"""What differs on a remote edge: fences and stalls."""

import pytest

from edge.gateway.sessions import clients
from edge.mqtt.states import State
from sluicemq.contracts.link.messages import CoordinatorChanged
from sluicemq.contracts.session_event import DisconnectWanted, Rejected
from tests.edge.gateway.access.harness import until
from tests.edge.gateway.sessions.test_clients import Harness


@pytest.fixture
async def edge(monkeypatch):
    monkeypatch.setattr(clients, "_SWEEP", 0)
    return Harness(is_remote=True)


async def test_a_fence_is_confirmed_after_the_connections_last_write(edge):
    connection = edge.connected()
    edge.is_slow = True
    fenced = DisconnectWanted("id", connection.id, is_lost=True)
    edge.clients.disconnect_wanted(DisconnectWanted("id", connection.id))
    edge.clients.disconnect_wanted(fenced)
    assert (connection.core.state, connection.is_fenced, edge.said) == (State.CLOSED, True, [])
    edge.unfinished.pop()()
    assert edge.words() == ["ConnectionEnded"]
    edge.clients.disconnect_wanted(fenced)  # a fence that crossed the end must be lifted too
    assert edge.words() == ["ConnectionEnded"] * 2
    assert {record.connection_id for record in edge.link.appended} == {connection.id}


async def test_a_rejected_connection_reports_its_end(edge):
    edge.clients.rejected(Rejected(edge.connect().id, 0x97))
    assert edge.words() == ["ConnectRequested", "ConnectionEnded"]


async def test_a_new_coordinator_changes_nothing(edge):
    connection = edge.connect()
    edge.link.emit(CoordinatorChanged())
    edge.grant()
    assert (connection.core.state, edge.words()) == (State.CONNECTED, ["ConnectRequested"])


async def test_a_stall_withdraws_only_the_connects_of_clients_that_left(edge):
    connected, waiting, gone = edge.connected(), edge.connect("waiting"), edge.connect("gone")
    gone.connection_lost(None)
    assert len(edge.registry) == 3
    edge.link.stalled_for = 30.0
    await until(lambda: len(edge.registry) == 2)
    assert (edge.said[-1].connection, edge.said[-1].expiry) == (gone.id, None)
    assert (connected.core.state, waiting.core.state) == (State.CONNECTED, State.AWAITING_ACCEPT)


async def test_a_connect_behind_a_stalled_end_times_out(edge, monkeypatch):
    edge.connected()
    edge.is_slow = True
    successor = edge.connect()
    monkeypatch.setattr(clients, "GRANT_TIMEOUT", -1)
    await until(lambda: successor.core.state is State.CLOSED)
    assert edge.said == []
