"""A large SUBSCRIBE or UNSUBSCRIBE is decoded over several loop iterations (I10)."""

import pytest

from edge.mqtt.packets import Subscribe, Subscription, Unsubscribe
from edge.mqtt.states import State
from edge.mqtt.writing import write_packet
from tests.edge.gateway.access.harness import V5, until
from tests.edge.gateway.publish.test_packet_order import Gateway, send

FILTERS = tuple(f"{number:049}" for number in range(20_000))


@pytest.mark.parametrize("packet", [Subscribe(1, tuple(map(Subscription, FILTERS))), Unsubscribe(1, FILTERS)])
async def test_other_clients_are_served_meanwhile(packet):
    gateway = Gateway()
    connection = gateway.open_accepted()
    send(connection, packet)
    assert not gateway.seen
    await until(lambda: gateway.seen)
    assert gateway.seen == [packet]
    assert gateway.sockets[connection].reading


async def test_an_invalid_last_filter_rejects_the_whole_packet():
    gateway = Gateway()
    connection = gateway.open_accepted()
    send(connection, write_packet(Unsubscribe(1, FILTERS[:1_000]), V5)[:-1] + b"#")
    await until(lambda: connection.core.state is State.CLOSED)
    assert not gateway.seen
