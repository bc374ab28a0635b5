"""Real connections on sockets that take only as much as the test reads."""

from unittest.mock import Mock

from edge.gateway.connections.connection import Connection, Outbox
from edge.mqtt.limits import ServerLimits
from edge.mqtt.packets import Connect
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.writing import write_packet
from tests.edge.gateway.access.harness import FakeSocket
from tests.edge.mqtt.test_reading import read_all

V5 = ProtocolVersion.V5


class Socket(FakeSocket):
    """The client's end of an accepted connection."""

    def __init__(self, client_id="c", *, handler=None, limits=None, unsent=64 << 20, budget=None, **connect):
        super().__init__()
        self._is_full, self._size, self._high = False, 0, 0
        self._unread = []
        self.handler = handler or Mock()
        self.connection = Connection(self.handler, limits or ServerLimits(), Outbox(), unsent, None, budget)
        self.connection.connection_made(self)
        self.connection.client_id, self.connection.keep_alive = client_id, connect.pop("keep_alive", 60)
        properties = Properties(**connect)
        self.send(Connect(client_id, V5, keep_alive=self.connection.keep_alive, properties=properties))
        self.connection.core.accept()
        self.connection.core.data_to_send()
        self.connection.accepted()

    def send(self, *packets):
        self._unread += [write_packet(packet, V5) for packet in packets]
        self.pass_on()

    def pass_on(self):
        """Let the gateway read, unless it has paused."""
        if self.reading and self._unread:
            data, self._unread = b"".join(self._unread), []
            self.connection.data_received(data)

    def read(self):
        """All packets that the gateway has for now."""
        self.connection.flush()
        while self._is_full:
            self._is_full, self._size = False, 0
            self.connection.resume_writing()
        data, self.sent, self._size = self.sent, [], 0
        self.pass_on()
        return read_all([b"".join(data)], V5)

    def set_write_buffer_limits(self, high=None, low=None):  # noqa: ARG002
        self._high = high

    def get_write_buffer_size(self):
        return self._size

    def write(self, data):
        super().write(data)
        self._size += len(data)
        if self._size > self._high and not self._is_full:
            self._is_full = True
            self.connection.pause_writing()
