"""Retained messages precede all that the subscriber causes next, and no client waits for ever (I15)."""

import asyncio
from unittest.mock import Mock

import pytest

from edge.gateway.connections import initial_messages
from edge.mqtt.limits import ServerLimits
from edge.mqtt.packets import (
    Disconnect,
    PingReq,
    PingResp,
    PubAck,
    Publish,
    SubAck,
    Subscribe,
    Subscription,
    UnsubAck,
    Unsubscribe,
)
from edge.mqtt.states import State
from tests.edge.gateway.connections.sockets import Socket
from tests.edge.gateway.subscriptions.retained.harness import Setting

COUNT = 3_000
"""Of 600 bytes: several pages, windows and socket buffers."""
PUBLISH = Publish("out", b"x", 1, packet_id=9)


def subscribe(qos, filter="t/#", packet_id=1):
    return Subscribe(packet_id, (Subscription(filter, qos),))


class Gateway(Setting):
    """Real retained delivery to a real connection. Everything else is answered at once."""

    def __init__(self, count=COUNT, **connect):
        super().__init__()
        for number in range(count):
            self.retain(f"t/{number}", number, bytes(600))
        self.order.reached(0, count)
        handler = Mock(
            subscribe_received=self._subscribe,
            unsubscribe_received=self._unsubscribe,
            publish_received=self._publish,
        )
        self.socket = Socket(handler=handler, limits=ServerLimits(maximum_queued_bytes=16 << 20), **connect)
        self.client, self.published = self.socket.connection, []

    def _subscribe(self, connection, event):
        [wanted], packet_id = event.packet.subscriptions, event.packet.packet_id
        pending = self.subscribe(wanted.filter, qos=wanted.qos)
        self.delivery.durable(pending, [0], lambda: connection.core.confirm_subscribe(packet_id, [0]))

    def _unsubscribe(self, connection, event):
        pending, packet_id = self.delivery.begin(connection), event.packet.packet_id
        self.delivery.durable(pending, [0], lambda: connection.core.confirm_unsubscribe(packet_id, [0]))

    def _publish(self, connection, packet):
        self.published.append(packet)
        if packet.qos:
            connection.core.confirm_publish(packet.packet_id)

    async def receive(self, count, answer=lambda _: ()):
        """The next packets, with what `answer` returns for each message sent back."""
        came = []
        async with asyncio.timeout(60):
            while len(came) < count:
                await self.run()
                packets = self.socket.read()
                self.socket.send(
                    *(reply for packet in packets if type(packet) is Publish for reply in answer(packet))
                )
                came += packets
        return came


def acknowledge(message):
    return [PubAck(message.packet_id)] if message.qos else []


@pytest.fixture(autouse=True)
def patient(monkeypatch):
    """No tick passes, however busy the machine is."""
    monkeypatch.setattr(initial_messages, "asyncio", Mock())


@pytest.fixture
def impatient(patient, monkeypatch):  # noqa: ARG001 - it replaces that fixture's patch
    """Each tick passes at once."""
    loop = Mock(call_later=lambda _, tick: asyncio.get_running_loop().call_later(0.001, tick))
    monkeypatch.setattr(initial_messages, "asyncio", Mock(get_running_loop=lambda: loop))


@pytest.mark.integration
@pytest.mark.parametrize("qos", [0, 1])
@pytest.mark.parametrize(
    ("packet", "answer"),
    [(PUBLISH, PubAck), (subscribe(0, "other", 2), SubAck), (Unsubscribe(2, ("other",)), UnsubAck)],
)
async def test_the_answer_to_a_pipelined_packet_follows_the_last_copy(qos, packet, answer):
    gateway = Gateway(receive_maximum=100)
    gateway.socket.send(subscribe(qos), packet)
    came = await gateway.receive(COUNT + 2, acknowledge)
    assert [type(packet) for packet in came] == [SubAck, *[Publish] * COUNT, answer]


async def test_a_ping_after_the_suback_is_answered_after_the_last_copy():
    gateway = Gateway()
    gateway.socket.send(subscribe(0))
    await gateway.run()
    gateway.socket.send(PingReq())
    assert (await gateway.receive(COUNT + 2))[-1] == PingResp()


@pytest.mark.integration
async def test_a_client_may_answer_each_copy_with_more_than_the_usual_backlog():
    def delete(message):
        assert not gateway.published or len(seen) >= COUNT - 100
        seen.append(message)
        return [Publish(message.topic, bytes(200)), *acknowledge(message)]

    gateway, seen = Gateway(receive_maximum=100), []
    gateway.socket.send(subscribe(1))
    await gateway.receive(COUNT + 1, delete)
    await gateway.run()
    assert [message.topic for message in gateway.published] == [event.topic for event in seen]


@pytest.mark.usefixtures("impatient")
async def test_a_client_that_does_not_acknowledge_is_answered_and_then_gets_the_rest():
    gateway = Gateway(50, receive_maximum=5)
    gateway.socket.send(subscribe(1), subscribe(1, "t/0", 2), PUBLISH)
    came = await gateway.receive(8)
    assert [type(packet) for packet in came] == [SubAck, *[Publish] * 5, SubAck, PubAck]
    gateway.socket.send(PUBLISH, PingReq())  # it waits only once
    assert gateway.socket.read() in ([PubAck(9), PingResp()], [PingResp(), PubAck(9)])
    gateway.socket.send(*(PubAck(packet.packet_id) for packet in came[1:6]))
    assert len(await gateway.receive(46, acknowledge)) == 46


@pytest.mark.integration
@pytest.mark.usefixtures("impatient")
@pytest.mark.parametrize("size", [1, 500_000])
async def test_the_publishes_of_a_client_that_never_reads_take_effect(size):
    gateway = Gateway()
    gateway.socket.send(subscribe(0), Publish("out", bytes(size)))
    async with asyncio.timeout(60):
        while not gateway.published:
            await gateway.run()
    assert gateway.client.is_congested


@pytest.mark.usefixtures("impatient")
async def test_a_client_that_acknowledges_endless_work_is_answered():
    gateway, position = Gateway(1), iter(range(1 << 60))
    gateway.socket.send(subscribe(1))
    await gateway.receive(2)
    gateway.client.send_first(lambda: next(position))
    gateway.socket.send(PUBLISH)
    assert await gateway.receive(1) == [PubAck(9)]


@pytest.mark.usefixtures("impatient")
async def test_pings_are_answered_within_the_keep_alive_while_messages_keep_coming():
    gateway, position = Gateway(0), iter(range(1 << 60))
    gateway.client.send_first(lambda: next(position))
    gateway.socket.send(PUBLISH, PingReq())
    assert await gateway.receive(1) == [PingResp()]
    assert not gateway.published


@pytest.mark.parametrize("is_cut", [True, False])
async def test_a_client_that_leaves_does_not_wait(is_cut):
    gateway = Gateway(0)
    gateway.client.send_first(lambda: 0)
    gateway.socket.send(PUBLISH, *([] if is_cut else [Disconnect()]))
    if is_cut:
        gateway.client.connection_lost(None)
    await gateway.run()
    assert (gateway.published, gateway.client.core.state) == ([PUBLISH], State.CLOSED)


async def test_an_offline_edge_holds_nothing():
    gateway = Gateway(0)
    gateway.client.send_first(lambda: 0)
    gateway.socket.send(PUBLISH)
    gateway.client.core.defer_changes()
    gateway.client.changed()
    await gateway.run()
    assert gateway.published == [PUBLISH]
