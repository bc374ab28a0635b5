"""Many links that drop at once."""

from unittest.mock import Mock

from edge.gateway.connections.connection import Outbox
from edge.gateway.connections.departures import Departures
from edge.mqtt.packets import PingReq, PingResp
from tests.edge.gateway.connections.sockets import Socket
from tests.live.peers import eventually


async def test_a_connected_client_is_answered_before_all_ends_are_handled():
    handler, outbox = Mock(), Outbox()
    lost = [Socket(f"c{number}", handler=handler) for number in range(300)]
    for number, socket in enumerate(lost):
        socket.connection._outbox = outbox
        if number % 2:
            socket.connection.eof_received()
        socket.connection.connection_lost(None)
    bystander = Socket()
    bystander.send(PingReq())
    assert bystander.read() == [PingResp()]
    assert 0 < handler.ended.call_count < 100
    await eventually(lambda: handler.ended.call_count == 300, "all have ended")
    assert [call.args[0] for call in handler.ended.call_args_list] == [
        connection.connection for connection in lost
    ]
    assert all(call.args[1].will_wanted for call in handler.ended.call_args_list)


async def test_ends_wait_while_the_coordinator_is_behind():
    unconfirmed, ended = Mock(return_value=1_000), []
    departures = Departures(unconfirmed)
    for _ in range(300):
        departures.add(lambda: ended.append(None))
    at_once = len(ended)
    await eventually(lambda: unconfirmed.call_count >= 3, "some rounds have passed")
    assert len(ended) == at_once < 300
    unconfirmed.return_value = 0
    await eventually(lambda: len(ended) == 300, "all have ended")
