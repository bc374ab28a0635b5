"""An MQTT broker that is a few lists, and answers as a test tells it to."""

import asyncio
from typing import NamedTuple

from edge.mqtt.framing import Framer
from edge.mqtt.packets import (
    ConnAck,
    Connect,
    Disconnect,
    PingReq,
    PingResp,
    PubAck,
    Publish,
    SubAck,
    Subscribe,
)
from edge.mqtt.properties import NO_PROPERTIES
from edge.mqtt.protocol import PacketType, ProtocolVersion
from edge.mqtt.reading import READERS
from edge.mqtt.writing import write_packet
from sluicemq.contracts.integration_session import KEEP_CODE
from sluicemq.formats.topics import matches

V5 = ProtocolVersion.V5


class Answer(NamedTuple):
    """A refusal. A DISCONNECT without a code, or in MQTT 3, just closes the connection."""

    kind: PacketType
    code: int | None = None


class StandIn:
    """It delivers `queue` to one persistent session, as far as that has subscribed."""

    def __init__(self, client_id, connack=NO_PROPERTIES, window=1_000):
        self.client_id, self.connack, self.window = client_id, connack, window
        self.on_connect = self.on_publish = self.on_subscribe = lambda _packet: None
        self.on_filter = lambda _filter: None
        self.on_released = lambda _packet: None
        self.received, self.filters, self.connects = [], set(), []
        self.queue = {}
        self.connection = None
        self.has_session = False
        self._added = 0

    def add(self, topic, payload, qos=1):
        self._added += 1
        self.queue[self._added] = Publish(topic, payload, qos, packet_id=self._added)
        if self.connection:
            self.connection.deliver()

    def disconnect(self, code=None):
        if self.connection:
            self.connection.end(code)

    def protocol(self):
        return _Connection(self)


class _Connection(asyncio.Protocol):
    def __init__(self, broker):
        self._broker, self._framer, self._version = broker, Framer(1 << 24), V5
        self._in_flight, self._sent_to = set(), 0

    def connection_made(self, transport):
        self.transport = transport

    def connection_lost(self, _error):
        if self._broker.connection is self:
            self._broker.connection = None

    def data_received(self, data):
        self._framer.feed(data)
        while not self.transport.is_closing() and (frame := self._framer.next_frame()):
            packet = READERS[frame[0] >> 4](*frame, self._version)
            if isinstance(packet, Connect):
                self._connect(packet)
            elif isinstance(packet, Publish):
                self._publish(packet)
            elif isinstance(packet, Subscribe):
                self._subscribe(packet)
            elif isinstance(packet, PubAck):
                self._acknowledged(packet)
            elif isinstance(packet, PingReq):
                self._send(PingResp())
            else:
                self.end()

    def deliver(self):
        broker = self._broker
        for number, packet in list(broker.queue.items()) if len(self._in_flight) < self._window else ():
            if number > self._sent_to and any(matches(filter, packet.topic) for filter in broker.filters):
                self._sent_to = number
                self._send(packet)
                packet.dup = bool(packet.qos)
                if packet.qos:
                    self._in_flight.add(number)
                else:
                    del broker.queue[number]
                if len(self._in_flight) == self._window:
                    return

    def end(self, code=None):
        if code is not None and self._version is V5:
            self._send(Disconnect(code))
        self.transport.close()
        self.connection_lost(None)

    def _connect(self, packet):
        broker, self._version = self._broker, packet.version
        is_own = packet.client_id == broker.client_id
        if answer := broker.on_connect(packet):
            if answer.kind is PacketType.CONNACK and self._version is V5:
                self._send(ConnAck(False, answer.code))
            self.end()
            return
        self._send(ConnAck(is_own and broker.has_session, 0, broker.connack))
        if is_own:
            broker.disconnect()
            broker.connects.append(packet)
            broker.connection, broker.has_session = self, not packet.clean_start
            self._window = min(broker.window, packet.properties.receive_maximum or broker.window)
            self.deliver()

    def _publish(self, packet):
        answer = self._broker.on_publish(packet)
        if answer and (answer.kind is not PacketType.PUBACK or self._version is not V5):
            self.end(answer.code)
            return
        if not answer:
            self._broker.received.append(packet)
        if packet.qos:
            self._send(PubAck(packet.packet_id, answer.code if answer else 0))

    def _subscribe(self, packet):
        broker, codes = self._broker, []
        answers = [broker.on_filter(subscription.filter) for subscription in packet.subscriptions]
        for answer in filter(None, [broker.on_subscribe(packet), *answers]):
            if answer.kind is PacketType.DISCONNECT:
                self.end(answer.code)
                return
        for wanted, answer in zip(packet.subscriptions, answers, strict=True):
            codes.append(wanted.qos if not answer else answer.code if self._version is V5 else 0x80)
            if not answer and broker.connection is self:
                broker.filters.add(wanted.filter)
        self._send(SubAck(packet.packet_id, tuple(codes)))
        if broker.connection is self:
            self.deliver()

    def _acknowledged(self, packet):
        self._in_flight.remove(packet.packet_id)
        if packet.reason_code != KEEP_CODE:
            self._broker.on_released(self._broker.queue.pop(packet.packet_id))
        self.deliver()

    def _send(self, packet):
        if not self.transport.is_closing():
            self.transport.write(write_packet(packet, self._version))
