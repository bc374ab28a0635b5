"""The memory that a receiver holds."""

from collections import deque
from unittest.mock import Mock

from edge.integrations.connection import Connection
from edge.integrations.receiver import WINDOW, Message, Receiver
from edge.mqtt.framing import Framer
from edge.mqtt.packets import ConnAck, Connect, Publish
from edge.mqtt.protocol import PacketType, ProtocolVersion
from edge.mqtt.reading import READERS
from edge.mqtt.writing import write_packet
from sluicemq.telemetry.integrations import IntegrationStats

V5 = ProtocolVersion.V5


class Socket:
    """The broker's end of a connection. `unread` has the worker's PUBLISHes and PUBACKs."""

    def __init__(self, on_publish=None):
        self.unread = deque()
        self.connection = Connection("broker", Connect("worker", V5), on_publish)
        self.connection.connection_made(Mock(write=self._written, is_closing=lambda: False))
        self.send(ConnAck())

    def send(self, packet):
        self.connection.data_received(write_packet(packet, V5))

    def _written(self, data):
        (framer := Framer(1 << 20)).feed(data)
        while frame := framer.next_frame():
            if (kind := frame[0] >> 4) in (PacketType.PUBLISH, PacketType.PUBACK):
                self.unread.append(READERS[kind](*frame, V5))


async def test_qos_0_beyond_its_budget_is_counted_and_displaces_nothing():
    held, stats = [], IntegrationStats("b", "bridge", "")
    source = Socket(Receiver(held.append, stats, is_local=True).receive)
    for _ in range(20):
        source.send(Publish("a", bytes(1 << 20)))
    source.send(Publish("a", qos=1, packet_id=1))
    held[0].finish()
    source.send(Publish("a"))
    assert ([message.packet.qos for message in held], stats.dropped) == ([0] * 8 + [1, 0], 12)


async def test_the_window_follows_the_size_of_the_messages():
    held, stats = [], IntegrationStats("b", "bridge", "")
    source = Socket((wide := Receiver(held.append, stats, is_local=True)).receive)
    for number in range(1, 30):
        source.send(Publish("a", bytes(1 << 20), 1, packet_id=number))
    assert (len(held), wide.next_window) == (16, 9)
    source = Socket((narrow := Receiver(Message.finish, stats, is_local=True, window=9)).receive)
    for _ in range(WINDOW + 5):
        source.send(Publish("a", qos=1, packet_id=1))
    assert (source.connection.ended.result(), len(source.unread), narrow.next_window) == (
        None,
        WINDOW,
        WINDOW,
    )
