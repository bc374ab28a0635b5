"""A CONNECT of another login disturbs nothing on its node until the session's owner has allowed it."""

import pytest

from edge.gateway.sessions import clients
from edge.mqtt.packets import Disconnect
from edge.mqtt.states import State
from sluicemq.contracts.login import Login
from sluicemq.contracts.session_event import LoginChecked, Rejected
from tests.edge.gateway.access.harness import until
from tests.edge.gateway.sessions.test_clients import V5, Harness
from tests.edge.gateway.sessions.test_provisional import PERSISTENT, WILL, Site, send
from tests.edge.mqtt.test_reading import read_all


class ByUserName:
    def connect_received(self, connection, event):
        connection.login = Login(f"basic:{event.packet.user_name}")
        super().connect_received(connection, event)


class Gateway(ByUserName, Harness):
    pass


class Edge(ByUserName, Site):
    pass


@pytest.fixture
async def edge(tmp_path):
    edge = Edge(tmp_path)
    yield edge
    await edge.spool.close()


@pytest.mark.parametrize("is_allowed", [False, True])
async def test_the_rightful_connection_stays_unless_the_owner_allows_the_other(is_allowed):
    node = Gateway()
    ann = node.connected(user_name="ann", will=WILL, **PERSISTENT)
    bob = node.connect(user_name="bob", **PERSISTENT)
    assert (node.words(), ann.core.state) == (["LoginCheckRequested"], State.CONNECTED)
    node.clients.login_checked(LoginChecked(node.said[0].connection, is_allowed))
    if is_allowed:
        assert node.words()[1:] == ["ConnectionEnded", "ConnectRequested"]
        assert node.said[-1].login == bob.login
    else:
        assert (len(node.said), ann.core.state) == (1, State.CONNECTED)
        assert [packet.reason_code for packet in read_all(bob.core.data_to_send(), V5)] == [0x87]
        assert node.context.counters.sessions_refused == 1


async def test_a_later_connect_does_not_overtake_one_that_is_being_checked():
    node = Gateway()
    ann = node.connected(user_name="ann", **PERSISTENT)
    first = node.connect(user_name="bob", **PERSISTENT)
    send(ann, Disconnect())
    second = node.connect(user_name="bob", **PERSISTENT)
    for check in (node.said[0], node.said[2]):
        node.clients.login_checked(LoginChecked(check.connection, is_allowed=True))
    node.grant()
    assert (first.core.state, second.core.state) == (State.CLOSED, State.CONNECTED)


async def test_a_check_without_an_answer_turns_the_client_away(monkeypatch):
    node = Gateway()
    ann = node.connected(user_name="ann", **PERSISTENT)
    monkeypatch.setattr(clients.Clients, "_grant_timeout", 0.0)
    bob = node.connect(user_name="bob", **PERSISTENT)
    await until(lambda: bob.core.state is State.CLOSED)
    node.clients.login_checked(LoginChecked(node.said[0].connection, is_allowed=True))
    assert (len(node.said), ann.core.state) == (1, State.CONNECTED)


async def test_a_spooling_edge_remembers_whose_sessions_it_has_served(edge):
    ann = await edge.accept(user_name="ann", **PERSISTENT)
    assert edge.connect(user_name="bob").core.state is State.CLOSED
    assert ann.core.state is State.CONNECTED
    send(ann, Disconnect())
    assert edge.connect(user_name="bob").core.state is State.CLOSED
    edge.clients.go_online()
    edge.connect(user_name="bob")
    assert edge.words() == ["LoginCheckRequested"]


async def test_a_spooling_edge_forgets_a_session_that_turns_out_to_be_anothers(edge):
    bob = await edge.accept(user_name="bob", **PERSISTENT)
    edge.clients.go_online()
    edge.clients.rejected(Rejected(edge.said[0].connection, 0x87))
    assert bob.core.state is State.CLOSED
    edge.clients.go_offline()
    assert not (await edge.accept(user_name="ann", **PERSISTENT)).handle.session_present
