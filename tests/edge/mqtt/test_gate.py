"""A gate holds deliveries back in order, and releases them when it opens."""

import pytest

from edge.mqtt.events import DeliveryOutcome
from edge.mqtt.limits import ServerLimits
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.packets import PubAck, Publish, PubRec, PubRel
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.server import ServerConnection
from tests.edge.mqtt.connection_pair import connected_server, receive, resumed
from tests.edge.mqtt.test_reading import read_all

V3_1_1, V5 = ProtocolVersion.V3_1_1, ProtocolVersion.V5


class Counted:
    """Admits a set number of deliveries."""

    def __init__(self, room: int) -> None:
        self.room = room

    @property
    def is_open(self) -> bool:
        return self.room > 0

    def passed(self) -> None:
        assert self.room > 0
        self.room -= 1


def publishes(server: ServerConnection) -> list[int]:
    """The payloads that the client gets."""
    packets = read_all(server.data_to_send(), server.version)
    return [int(packet.payload) for packet in packets if isinstance(packet, Publish)]


@pytest.mark.parametrize("version", [V3_1_1, V5])
def test_gated_deliveries_are_released_in_order(version: ProtocolVersion) -> None:
    server, gate = connected_server(version), Counted(2)
    server.pace(gate)
    outcomes = [server.deliver(OutgoingMessage("t", b"%d" % n), 1) for n in range(5)]
    assert outcomes == [DeliveryOutcome.SENT] * 2 + [DeliveryOutcome.QUEUED] * 3
    assert publishes(server) == [0, 1]
    receive(server, PubAck(1), PubAck(2))  # the window has room, but the gate is closed
    assert publishes(server) == []
    assert not server.has_room
    gate.room = 2
    server.continue_deliveries()
    assert publishes(server) == [2, 3]
    assert server.deliver(OutgoingMessage("t", b"9"), 0) is DeliveryOutcome.SENT  # QoS 0 bypasses the gate
    gate.room = 9
    server.continue_deliveries()
    assert publishes(server) == [9, 4]
    assert (gate.room, server.has_room) == (8, True)


def test_the_window_also_applies() -> None:
    server, gate = connected_server(limits=ServerLimits(maximum_in_flight=1)), Counted(9)
    server.pace(gate)
    for number in range(3):
        server.deliver(OutgoingMessage("t", b"%d" % number), 1)
    assert (publishes(server), gate.room) == ([0], 8)
    receive(server, PubAck(1))
    assert (publishes(server), gate.room) == ([1], 7)


def test_deliveries_with_a_chosen_packet_id_are_gated() -> None:
    server, gate = connected_server(), Counted(1)
    server.pace(gate)
    assert server.can_deliver_as(7)
    server.deliver_as(7, OutgoingMessage("t", b"7"), 1)
    assert not server.can_deliver_as(8)
    gate.room = 1
    assert server.can_deliver_as(8)


def test_acknowledgements_and_releases_bypass_the_gate() -> None:
    server = connected_server()
    server.deliver(OutgoingMessage("t", b"0"), 2)
    server.data_to_send()
    server.pace(Counted(0))
    receive(server, PubRec(1))
    assert read_all(server.data_to_send(), V5) == [PubRel(1)]


def test_retransmissions_bypass_the_gate() -> None:
    first = connected_server()
    first.deliver(OutgoingMessage("t", b"0"), 1)
    first.session.outbound.pace(Counted(0))
    assert publishes(resumed(first.session)) == [0]


def test_opening_after_a_close_sends_nothing() -> None:
    server, gate = connected_server(), Counted(0)
    server.pace(gate)
    server.deliver(OutgoingMessage("t", b"0"), 1)
    server.receive_eof(1.0)
    gate.room = 1
    server.continue_deliveries()
    assert publishes(server) == []
    assert len(list(server.session.outbound.unfinished())) == 1
