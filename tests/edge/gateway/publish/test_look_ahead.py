"""Changes that begin early keep I15, whenever Kafka answers."""

import random
from collections import deque

import pytest

from edge.mqtt.packets import Disconnect, Publish, Subscribe, Subscription, Unsubscribe
from edge.mqtt.properties import Properties
from edge.mqtt.states import State
from sluicemq.formats.topics import overlaps
from tests.edge.gateway.access.harness import turns
from tests.edge.gateway.publish.test_packet_order import Gateway, send
from tests.seeds import seeds


def number_of(packet):
    return int(packet.payload) if isinstance(packet, Publish) else packet.packet_id


def name_of(packet):
    if isinstance(packet, Publish):
        return packet.topic
    name = packet.filters[0] if isinstance(packet, Unsubscribe) else packet.subscriptions[0].filter
    return name.removeprefix("$share/g/")


def subscribe(number, filter):
    return Subscribe(number, (Subscription(filter),))


def publish(number, topic, qos=1, **properties):
    return Publish(topic, b"%d" % number, qos, packet_id=number * qos, properties=Properties(**properties))


class Cluster(Gateway):
    """Checks each packet as it begins. The test decides when it ends."""

    def __init__(self, packets):
        super().__init__()
        self.unfinished = {number_of(packet): packet for packet in packets}
        self.publishes, self.changes, self.retaining = deque(), deque(), set()
        self.connection = self.open_accepted()

    def before(self, packet):
        return [earlier for number, earlier in self.unfinished.items() if number < number_of(packet)]

    def publish_received(self, connection, packet):
        assert [number_of(earlier) for earlier in self.before(packet)] == list(map(number_of, self.publishes))
        self.publishes.append(packet)
        connection.held_bytes += 1

    def subscribe_received(self, _connection, event):
        for earlier in self.before(change := event.packet):
            assert isinstance(earlier, Publish) or earlier in self.changes
            assert type(earlier) is type(change) or not overlaps(name_of(earlier), name_of(change))
        self.changes.append(change)

    unsubscribe_received = subscribe_received

    def settle(self):
        connection, packet = self.connection, self.publishes.popleft()
        del self.unfinished[number_of(packet)]
        connection.held_bytes -= 1
        if connection.settled and not connection.held_bytes:
            connection.settled()
        if packet.qos:
            connection.core.confirm_publish(packet.packet_id)
            connection.changed()

    def confirm(self):
        connection, change = self.connection, self.changes[0]
        if change.packet_id in self.retaining:
            if connection.postpone_answer(lambda: None, has_messages=True):
                return
            assert not self.before(change), "its retained messages would pass an answer"
        del self.unfinished[self.changes.popleft().packet_id]
        core = connection.core
        answer = core.confirm_subscribe if isinstance(change, Subscribe) else core.confirm_unsubscribe
        answer(change.packet_id, [0])
        connection.changed()

    async def round_trips(self):
        """How often Kafka has to answer until nothing is in progress."""
        count = 0
        while steps := [self.settle] * len(self.publishes) + [self.confirm] * len(self.changes):
            for step in steps:
                step()
            await turns(6)
            count += 1
        return count

    async def answered(self):
        return [answer.packet_id for answer in await self.answers(self.connection)]


@pytest.mark.parametrize("seed", seeds(40))
async def test_packets_take_effect_and_are_answered_as_if_in_order(seed):
    chance = random.Random(seed)
    topics = [f"{first}/{second}" for first in "abcdef" for second in range(1 + seed % 8)]
    filters = [*topics, "a/+", "b/#", "+/0", "$share/g/c/0"]
    kinds = [
        lambda number: publish(number, chance.choice(topics), chance.randint(0, 1)),
        lambda number: subscribe(number, chance.choice(filters)),
        lambda number: Unsubscribe(number, (chance.choice(filters),)),
    ]
    packets = [chance.choice(kinds)(number) for number in range(1, 100)]
    cluster, unsent = Cluster(packets), list(packets)
    cluster.retaining = set(chance.sample(range(100), 10))
    for _ in range(3_000):
        if unsent and chance.random() < 0.1:
            count = chance.randint(1, 12)
            send(cluster.connection, *unsent[:count])
            del unsent[:count]
        if steps := [cluster.settle] * bool(cluster.publishes) + [cluster.confirm] * bool(cluster.changes):
            chance.choice(steps)()
        await turns(chance.randint(0, 2) if cluster.unfinished else 0)
    assert await cluster.answered() == [packet.packet_id for packet in packets if packet.packet_id]
    assert (cluster.connection.core.has_backlog, cluster.connection.core.backlog_bytes) == (False, 0)


@pytest.mark.integration
async def test_calls_share_their_round_trips():
    packets = []
    for call in range(500):
        packets += [
            subscribe(3 * call + 1, f"reply/{call}"),
            publish(3 * call + 2, "" if call else "request", topic_alias=1),
            Unsubscribe(3 * call + 3, (f"reply/{call - 200}",)),
        ]
    cluster = Cluster(packets)
    send(cluster.connection, *packets)
    assert await cluster.round_trips() < 20
    assert await cluster.answered() == list(range(1, 1_501))


async def test_endless_publishes_do_not_hold_back_an_answer():
    packets = [subscribe(1, "a"), publish(2, "t", 0), subscribe(3, "b")]
    cluster = Cluster([*packets, later := publish(4, "t", 0)])
    send(cluster.connection, *packets)
    cluster.confirm()
    cluster.confirm()
    send(cluster.connection, later)
    cluster.settle()
    assert await cluster.answered() == [1, 3]


@pytest.mark.parametrize("end", [b"\x30\x03\x00\x09t", Disconnect()], ids=["malformed", "DISCONNECT"])
async def test_nothing_after_the_end_begins(end):
    packets = [subscribe(1, "a"), publish(2, "t"), subscribe(3, "b")]
    cluster = Cluster(packets)
    send(cluster.connection, *packets, end, subscribe(4, "c"))
    assert list(cluster.changes) == packets[::2]
    await cluster.round_trips()
    assert (cluster.unfinished, cluster.connection.core.state) == ({}, State.CLOSED)


async def test_an_edge_that_goes_offline_still_answers_publishes():
    gateway, packets = Gateway(), [subscribe(1, "a"), publish(2, "t"), subscribe(3, "b"), publish(4, "t")]
    connection = gateway.open_accepted(*packets)
    connection.core.defer_changes()
    await gateway.answers(connection)
    assert list(map(number_of, gateway.seen)) == [1, 3, 2, 4]
    assert connection.core.backlog_bytes == 0
