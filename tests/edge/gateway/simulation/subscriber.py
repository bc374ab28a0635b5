"""An MQTT 5 client on a slow socket, which records what it asks for and what it gets."""

from math import inf

from edge.mqtt import packets
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from tests.edge.gateway.access.harness import FakeSocket
from tests.edge.gateway.simulation.network import Channel, now
from tests.edge.gateway.simulation.verdict import Arrival, Change, History
from tests.edge.mqtt.connection_pair import packet_bytes
from tests.edge.mqtt.test_reading import read_all

V5 = ProtocolVersion.V5


class Subscriber:
    def __init__(self, name, cluster, chance, *, is_persistent, window):
        self.sessions = []
        self._name, self._cluster, self._published = name, cluster, cluster.published
        self._is_persistent, self._window = is_persistent, window
        self._up, self._down, self._work = Channel(chance), Channel(chance), Channel(chance, 1.0)
        self._node = cluster.nodes[0]
        self._connect()

    def change(self, filter, qos, retain_handling):
        """SUBSCRIBE, or UNSUBSCRIBE if `qos` is None, without waiting for earlier answers."""
        if self.is_connected:
            changes = self.sessions[-1].changes
            changes.append(Change(filter, qos, retain_handling, now()))
            if qos is None:
                self._send(packets.Unsubscribe(len(changes), (filter,)))
            else:
                wanted = packets.Subscription(filter, qos, retain_handling=retain_handling)
                self._send(packets.Subscribe(len(changes), (wanted,)))

    def reconnect(self, node=None):
        """Packets to the client are lost, and so are its acknowledgements."""
        if self.is_connected:
            self.leave()
            self.connect(node)

    def leave(self):
        """Close the socket, even before CONNACK."""
        if self.is_connected:
            self.sessions[-1].outages.append([now(), inf])
        self._up(self._connection.connection_lost, None)
        self._connection, self.is_connected = None, False

    def connect(self, node=None):
        self._node = node or self._node
        self._connect()

    def _connect(self):
        if not (self._is_persistent and self.sessions):
            self.sessions.append(History(self._name, self._is_persistent, [[0, inf]]))
            self._unreleased = set()
        self.is_connected = False
        socket, connection = FakeSocket(), self._cluster.accept[self._node]()
        socket.write = lambda data: self._down(self._read, connection, data)
        connection.connection_made(socket)
        self._connection = connection
        expiry = 3_600 * self._is_persistent
        properties = Properties(receive_maximum=self._window, session_expiry_interval=expiry)
        self._send(
            packets.Connect(self._name, V5, clean_start=not expiry, keep_alive=0, properties=properties)
        )

    def _send(self, packet):
        self._up(self._connection.data_received, packet_bytes(packet, V5))

    def _read(self, connection, data):
        history = self.sessions[-1]
        for packet in read_all([data], V5) if connection is self._connection else ():
            match packet:
                case packets.ConnAck():
                    self.is_connected, history.outages[-1][1] = True, now()
                    for change in history.changes:  # it has taken effect, although its answer was lost (I15)
                        change.done_at = min(change.done_at, now())
                case packets.SubAck() | packets.UnsubAck():
                    history.changes[packet.packet_id - 1].done_at = now()
                case packets.PubRel():
                    self._unreleased.discard(packet.packet_id)
                    self._send(packets.PubComp(packet.packet_id))
                case _:
                    self._receive(history, packet)

    def _receive(self, history, packet):
        if packet.packet_id in self._unreleased:
            assert packet.qos == 2, f"{self._name}: an open QoS 2 delivery is resent at QoS {packet.qos}"
        else:
            message = self._published[int(packet.payload)]
            history.arrivals.append(Arrival(message, packet.qos, packet.retain, packet.dup, now()))
        if packet.qos == 2:
            self._unreleased.add(packet.packet_id)
        if packet.qos:
            answer = (packets.PubAck if packet.qos == 1 else packets.PubRec)(packet.packet_id)
            self._work(
                lambda connection: connection is self._connection and self._send(answer), self._connection
            )
