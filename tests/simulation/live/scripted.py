"""Scripts for the simulation alone: their queues are longer than a seed's, and they look inside the nodes.

`test_simulated_runs.py` runs them. Time is virtual, so a sleep lets all that is in transit arrive.
"""

import asyncio
import gc
import signal
from contextlib import asynccontextmanager

import pytest

from edge.gateway.matching import history
from edge.gateway.subscriptions import history_room, transitions
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.packets import PubAck, PubComp, Publish, PubRec, PubRel, Subscribe, Subscription, Unsubscribe
from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from tests.edge.mqtt.test_reading import read_all
from tests.live.device import V5, Device, device
from tests.live.peers import Peer
from tests.live.raw import raw_connection
from tests.simulation.machine import identities

PERSISTENT = ("device", "app")
IN_TRANSIT = 3.0


class SlowClient(Device):
    """It has Receive Maximum 1, and acknowledges nothing before `drain`."""

    def __init__(self, raw):
        super().__init__(raw)
        self._unacknowledged = []

    async def change(self, *changes):
        """Send a packet for each filter and QoS at once, and return their reason codes. A QoS of None unsubscribes."""
        for number, (filter, qos) in enumerate(changes, 1):
            is_ending = qos is None
            self.raw.send(
                Unsubscribe(number, (filter,))
                if is_ending
                else Subscribe(number, (Subscription(filter, qos),))
            )
        reasons = []
        for _ in changes:
            while isinstance(packet := await self.next(), Publish):
                self._unacknowledged.append(packet)
            reasons += packet.reason_codes
        return reasons

    async def read_qos_0(self):
        """The number and QoS of each message that needs no acknowledgement, until nothing more comes."""
        packets = []
        while packet := await self._next_if_any():
            packets.append(packet)
        self._unacknowledged = [packet for packet in packets if packet.qos]
        return [(int(packet.payload), 0) for packet in packets if not packet.qos]

    async def drain(self):
        """The number and QoS of each message, until nothing more comes."""
        received = []
        while packet := await self._next_if_any():
            if isinstance(packet, PubRel):
                self.raw.send(PubComp(packet.packet_id))
                continue
            received.append((int(packet.payload), packet.qos))
            if packet.qos:
                self.raw.send((PubAck if packet.qos == 1 else PubRec)(packet.packet_id))
        return received

    async def _next_if_any(self):
        if self._unacknowledged:
            return self._unacknowledged.pop(0)
        try:
            return await asyncio.wait_for(self.next(), IN_TRANSIT)
        except TimeoutError:
            return None


@pytest.fixture
def client_id(kind, unique):
    return unique(kind)


@pytest.fixture
def connected(stack, kind, client_id):
    @asynccontextmanager
    async def connected(node="gw1"):
        [address] = (address for address in stack.mqtt if address.node == node)
        properties = Properties(receive_maximum=1, session_expiry_interval=3_600 * (kind in PERSISTENT))
        fields = {"clean_start": kind not in PERSISTENT, "keep_alive": 0, "properties": properties}
        async with raw_connection(address, V5, client_id, **fields) as raw:
            yield SlowClient(raw)

    return connected


@pytest.fixture
def publish(stack):
    async def publish(topics, qos, first=0):
        publisher = await Peer.connect(stack.mqtt[1])
        for number, topic in enumerate(topics, first):
            await publisher.publish(topic, str(number), qos)
        await publisher.client.disconnect()
        await asyncio.sleep(IN_TRANSIT)

    return publish


@pytest.mark.parametrize("kind", PERSISTENT)
@pytest.mark.parametrize(("filters", "end"), [(300, None), (300, "closed"), (50, "lost")])
async def test_a_queue_keeps_its_qos_when_all_filters_change_to_0(
    stack, connected, publish, client_id, filters, end
):
    async with connected() as client:
        await client.change(*((f"{client_id}/{number}/+", 2) for number in range(filters)))
        await publish([f"{client_id}/{number % filters}/t" for number in range(300)], 2)
        await client.change(*((f"{client_id}/{number}/+", 0) for number in range(filters)))
        if end is None:
            received = await client.drain()
        elif end == "lost":  # The owner then knows only what the node has reported on the way.
            await asyncio.to_thread(stack.wait_restarted, "gw1", stack.kill("gw1"), 60)
    if end:
        async with connected("gw2") as client:
            received = await client.drain()
    assert sorted(received) == [(number, 2) for number in range(300)]


@pytest.mark.parametrize("kind", PERSISTENT)
async def test_a_queue_is_sent_as_it_was_routed_after_hundreds_of_changes(connected, publish, client_id):
    topics = [client_id] * 3 + [f"$own/{client_id}"] * 2  # No wildcard could stand for the second filter.
    async with connected() as client:
        await client.change((topics[0], 1), (topics[-1], 1))
        await publish(topics, 2)
        await client.change((topics[0], 0), (topics[-1], 0))
        await publish([client_id] * 5, 2, first=5)  # A router with its old table queues these too.
        assert await client.read_qos_0() == [(number, 0) for number in range(5, 10)]
        for number in range(230):
            await client.change(("other", 1 + number % 2))
    async with connected("gw2") as client:
        assert sorted(await client.drain()) == [(number, 1) for number in range(5)]


@pytest.mark.parametrize("kind", PERSISTENT)
async def test_changes_are_slowed_and_then_refused_until_the_queue_is_read(
    connected, publish, client_id, monkeypatch, caplog
):
    monkeypatch.setattr(history_room, "_MAX_BYTES", 4_000)
    for module in (history, history_room, transitions):
        monkeypatch.setattr(module, "PUBLISH_MS", 2_000)
    clock = asyncio.get_running_loop().time
    async with connected() as client:
        await client.change((client_id, 2), ("ending", 1), ("ending/#", 0))
        await publish([client_id] * 5, 2)
        await client.change((client_id, 0))
        began_at = clock()
        reasons = [(await client.change(("other", 1 + number % 2)))[0] for number in range(12)]
        assert reasons[:2] == [1, 2]
        assert ReasonCode.QUOTA_EXCEEDED in reasons[-2:]
        assert clock() - began_at > 5
        assert f"Slowing the subscription changes of client {client_id!r}" in caplog.text
        assert await client.change(("ending", None)) == [ReasonCode.IMPLEMENTATION_SPECIFIC_ERROR]
        assert await client.change(("unrelated", 1), ("unrelated", None)) == [1, 0]

        assert await client.drain() == [(number, 2) for number in range(5)]
        await asyncio.sleep(2 * IN_TRANSIT)
        began_at = clock()
        assert await client.change(("ending", None), (client_id, 1)) == [0, 1]
        assert clock() - began_at < 1


@pytest.mark.parametrize("kind", PERSISTENT)
async def test_a_client_that_reads_its_queue_is_never_refused(connected, publish, client_id, monkeypatch):
    """Its last packet alone has more filters than the history can hold."""
    monkeypatch.setattr(history_room, "_MAX_BYTES", 4_000)
    for module in (history, history_room, transitions):
        monkeypatch.setattr(module, "PUBLISH_MS", 20_000)
    filters = [f"{client_id}/{number}" for number in range(40)]
    async with connected() as client:
        await client.change((f"{client_id}/#", 0), ("busy", 1))
        await client.change(*((filter, 1) for filter in filters))
        publishing = asyncio.create_task(publish(["busy"] * 20, 1))
        for start, end in ((0, 1), (1, 10), (10, 40)):
            client.raw.send(Unsubscribe(end, tuple(filters[start:end])))
        reasons = await _reasons(client, len(filters))
        await publishing
    assert reasons == [ReasonCode.SUCCESS] * len(filters)


async def _reasons(client, count):
    """The reason codes of so many filters. Messages are acknowledged meanwhile."""
    reasons = []
    while len(reasons) < count:
        [packet] = read_all([await client.raw.packet(seconds=120)], client.raw.version)
        if isinstance(packet, Publish):
            client.raw.send(PubAck(packet.packet_id))
        else:
            reasons += packet.reason_codes
    return reasons


@pytest.mark.parametrize("kind", ["device"])
async def test_thousands_of_filters_change_in_seconds(connected, publish, client_id):
    """The limits are the real ones."""
    clock = asyncio.get_running_loop().time
    filters = [f"{client_id}/{number}" for number in range(2_500)]
    async with connected() as client:
        client.raw.send(Subscribe(1, tuple(Subscription(filter, 1) for filter in ("busy", *filters))))
        await _reasons(client, 1 + len(filters))
        publishing = asyncio.create_task(publish(["busy"] * 20, 1))
        began_at = clock()
        for number, filter in enumerate(filters, 1):
            client.raw.send(Subscribe(number, (Subscription(filter, 0),)))
        assert not any(await _reasons(client, len(filters)))
        assert clock() - began_at < 10
        await publishing


@pytest.mark.parametrize("kind", ["device"])
async def test_filters_that_do_not_overlap_change_at_once(connected, client_id, monkeypatch):
    monkeypatch.setattr(history_room, "_MAX_BYTES", 1)
    levels = [(f"{client_id}/{number}/{qos}/#", qos) for number in range(30) for qos in (0, 1)]
    async with connected() as client:
        assert await client.change(*levels) == [qos for _, qos in levels]
        for overlapping in (f"{client_id}/7/+/x/#", f"{client_id}/7/0/x/+", f"{client_id}/#"):
            assert await client.change((overlapping, 1)) == [ReasonCode.QUOTA_EXCEEDED]
        assert not any(await client.change(*((filter, None) for filter, _ in levels)))


async def test_an_mqtt_3_client_is_disconnected_if_it_may_not_unsubscribe(stack, unique, monkeypatch):
    client_id = unique("device")
    async with device(stack.mqtt[0], client_id) as client:
        await client.subscribe(f"{client_id}/#", 0)
        await client.subscribe(client_id, 1)
        monkeypatch.setattr(history_room, "_MAX_BYTES", 1)
        client.raw.send(Unsubscribe(2, (client_id,)))
        assert not await client.raw.packet()


@pytest.mark.parametrize("kind", PERSISTENT)
@pytest.mark.parametrize("is_lost", [True, False])
async def test_what_came_at_qos_0_during_a_change_does_not_come_again(
    stack, connected, publish, client_id, is_lost
):
    neighbour = await Peer.connect(stack.mqtt[0])  # Its route brings every message to that node.
    await neighbour.subscribe(client_id)
    async with connected(stack.mqtt[0].node) as client:
        await client.change((client_id, 2))
        await publish([client_id] * 3, 2)
        stack.supervisor.signal("router", signal.SIGSTOP)
        await publish([client_id] * 3, 2, first=3)
        await client.change((client_id, 0))
        stack.supervisor.signal("router", signal.SIGCONT)
        received = await client.read_qos_0()
        assert received
        if is_lost:
            node = stack.mqtt[0].node
            await asyncio.to_thread(stack.wait_restarted, node, stack.kill(node), 60)
    neighbour.client.drop()
    async with connected("gw2") as client:
        received += await client.drain()
    assert sorted(number for number, _ in received) == list(range(6))


@pytest.mark.parametrize("kind", [*PERSISTENT, "clean"])
async def test_what_a_client_gives_up_is_counted(stack, connected, publish, kind, client_id):
    """All but the message in flight."""
    counters = stack.supervisor.cluster.indicators["gw1"].counters
    reason = "dropped_unsubscribed" if kind in PERSISTENT else "dropped_disconnected"
    before = getattr(counters, reason)
    async with connected() as client:
        await client.change((client_id, 1))
        await publish([client_id] * 50, 1)
        if kind in PERSISTENT:
            await client.change((client_id, None))
            assert await client.drain() == [(0, 1)]
    await asyncio.sleep(IN_TRANSIT)
    assert getattr(counters, reason) - before == 49


@pytest.mark.parametrize("kind", [*PERSISTENT, "clean"])
async def test_unacknowledged_messages_are_freed_with_their_connection(connected, publish, client_id):
    """A node collects cycles rarely (I24), and the simulation never."""

    def is_in_memory():
        return any(type(found) is OutgoingMessage and found.topic == client_id for found in gc.get_objects())

    async with connected() as client:
        await client.change((client_id, 1))
        await publish([client_id], 1)
        assert is_in_memory()
    await asyncio.sleep(IN_TRANSIT)
    identities.release()
    assert not is_in_memory()
