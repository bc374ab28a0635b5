"""I20 under random faults: the real receiver, sender and connections between two brokers that are lists."""

import asyncio
import random
from collections import deque
from unittest.mock import Mock

import pytest

from edge.integrations.connection import Connection
from edge.integrations.receiver import WINDOW, Message, Receiver
from edge.integrations.sender import Publication, Sender
from edge.mqtt.framing import Framer
from edge.mqtt.packets import ConnAck, Connect, PubAck, Publish
from edge.mqtt.protocol import PacketType, ProtocolVersion
from edge.mqtt.reading import READERS
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.writing import write_packet
from telemetry.integrations import IntegrationStats

V5 = ProtocolVersion.V5
COUNT, BUDGET = 150, 20_000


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


class Simulation:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.released, self.arrived = 0, []
        self.restart_worker()

    def restart_worker(self):
        self.sender = sender = Sender()

        def forward(message):
            sender.send(Publication(message.packet.topic, b"", lambda _: message.finish()))

        self.receiver = Receiver(forward, IntegrationStats("b", "bridge", ""), is_local=True)
        self.source, self.sent = Socket(self.receiver.receive), self.released
        self._connect_target()

    def cut_target(self):
        self.target.connection.connection_lost(None)
        self._connect_target()

    def source_sends(self):
        if self.sent < COUNT:
            self.sent += 1
            payload = bytes(self.random.choice([0, 0, 0, 5_000]))
            self.source.send(Publish(str(self.sent), payload, 1, packet_id=self.sent))
            assert self.receiver.held <= 1 + BUDGET / 600

    def source_reads(self):
        if self.source.unread:
            self.released += 1
            assert self.source.unread.popleft().packet_id == self.released
            assert self.released in self.arrived
        elif self.source.connection.ended.done():
            self.restart_worker()

    def target_reads(self):
        if self.target.unread:
            packet = self.target.unread.popleft()
            self.arrived.append(int(packet.topic))
            self.answers.append(PubAck(packet.packet_id))

    def target_is_full(self):
        while self.target.unread:
            self.answers.append(PubAck(self.target.unread.popleft().packet_id, ReasonCode.QUOTA_EXCEEDED))
        while self.answers:
            self.target_answers()

    def target_answers(self):
        if self.answers:
            self.target.send(self.answers.popleft())
        if self.target.connection.ended.done():
            self._connect_target()

    def _connect_target(self):
        self.target, self.answers = Socket(), deque()
        self.sender.attach(self.target.connection)


@pytest.mark.parametrize("seed", range(15))
async def test_a_message_is_released_only_after_it_has_arrived(monkeypatch, seed):
    monkeypatch.setattr("edge.integrations.receiver.MAX_HELD_BYTES", BUDGET)
    world = Simulation(seed)
    steps = [world.source_sends, world.source_reads, world.target_reads, world.target_answers]
    faults = [world.restart_worker, world.cut_target, world.target_is_full]
    weights = [world.random.randint(20, 200) for _ in steps] + [1] * len(faults)
    for step in world.random.choices(steps + faults, weights, k=20_000):
        step()
        await asyncio.sleep(0)
        if world.released == COUNT:
            break
    assert (world.released, list(dict.fromkeys(world.arrived))) == (COUNT, list(range(1, COUNT + 1)))


async def test_qos_0_beyond_its_budget_is_counted_and_displaces_nothing():
    held, stats = [], IntegrationStats("b", "bridge", "")
    source = Socket(Receiver(held.append, stats, is_local=True).receive)
    for _ in range(20):
        source.send(Publish("a", bytes(1 << 20)))
    source.send(Publish("a", qos=1, packet_id=1))
    held[0].finish()
    source.send(Publish("a"))
    assert ([one.packet.qos for one in held], stats.dropped) == ([0] * 8 + [1, 0], 12)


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
