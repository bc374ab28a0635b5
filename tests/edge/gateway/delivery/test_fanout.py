"""Fan-out: each client gets each message once for all its filters, even if the router replays it."""

import asyncio
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import cast
from unittest.mock import Mock

from confluent_kafka import Message
from hypothesis import given
from hypothesis import strategies as st

from edge.gateway.connections.connection import Connection
from edge.gateway.delivery.fanout import Fanout
from edge.gateway.delivery.value_waits import ValueWaits
from edge.gateway.limits.outflow import Outflow
from edge.gateway.limits.rate import Rate, Window
from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.gateway.subscriptions.retained.order import LiveOrder
from edge.mqtt.limits import ServerLimits
from edge.mqtt.packets import Connect, Publish
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.contracts import routed_record
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.formats.headers import FILTER, ID
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.formats.topics import matches
from sluicemq.telemetry.counters import Counters
from tests.edge.mqtt.connection_pair import connected_server
from tests.edge.mqtt.test_reading import read_all

V5 = ProtocolVersion.V5


Got = tuple[bytes, int, bool, tuple[int, ...]]
"""Payload, QoS, RETAIN, identifiers."""


class FakeClient:
    """The fan-out's view of a connection; the test controls the client side."""

    is_slow = False
    history = held_messages = mount = move = value_order = None
    filters = ()
    outflow: Outflow | None = None

    def __init__(self, client_id: str, *, is_persistent: bool = False, window: int = 1_000) -> None:
        self.client_id = client_id
        self.is_persistent = is_persistent
        limits = ServerLimits(maximum_in_flight=window)
        self.core = connected_server(V5, limits, Connect(client_id, V5), now=1.0)

    def changed(self) -> None:
        """There may be something to send."""

    def publishes(self) -> list[Publish]:
        """What the client got."""
        return [packet for packet in read_all(self.core.data_to_send(), V5) if isinstance(packet, Publish)]


@dataclass(frozen=True)
class Sent:
    """A message in `tbmq.msg.all`; its payload is its partition and offset."""

    place: tuple[int, int]
    topic: str
    qos: int = 1
    publisher: str = "p"
    retain: bool = False


def record_of(sent: Sent, filter: str) -> Message:
    """A record of the downlink, as a consumer gives it."""
    publish = PublishRecord(sent.topic, b"", sent.publisher, "gw", sent.qos, sent.retain)
    headers = [
        *encode_headers(publish),
        (routed_record.TOPIC, sent.topic.encode()),
        (ID, routed_record.encode_id(*sent.place)),
        (FILTER, filter.encode()),
    ]
    topic, value = "tbmq.msg.downlink.basic.gw1", b"%d:%d" % sent.place
    return Message(topic=topic, partition=0, offset=0, value=value, headers=headers, timestamp=(1, 90_000))


class Setting:
    """A fan-out and its clients."""

    def __init__(self, *clients: FakeClient) -> None:
        self.clients = {client.client_id: client for client in clients}
        self.local: LocalSubscriptions[Connection] = LocalSubscriptions()
        self.deduplication = DeduplicationOffsets()
        self.counters = Counters()
        self.tracing = SimpleNamespace(active=None)
        self.fanout = Fanout(
            self.local,
            self.deduplication,
            self.counters,
            lambda _: None,
            lambda _: None,
            LiveOrder(),
            self.tracing,
            ValueWaits(Mock()),
        )

    def subscribe(self, client_id: str, filter: str, subscription: Subscription) -> None:
        """As `NodeSubscriptions` does it, floors included."""
        connection = cast(Connection, self.clients[client_id])
        held = self.local.holders(filter).get(connection)
        floors = self.deduplication.floors() if held is None else held.floors
        wanted = Subscription(
            subscription.qos, subscription.no_local, subscription.retain_as_published,
            subscription.subscription_id, floors,
        )  # fmt: skip
        if self.local.add(connection, filter, wanted):
            self.deduplication.hold(filter)

    def take(self, sent: Sent, *filters: str) -> None:
        for filter in filters:
            self.fanout.take([record_of(sent, filter)])

    def got(self, client_id: str) -> list[Got]:
        """The client's messages since the last call."""
        return list(map(shown, self.clients[client_id].publishes()))


def shown(message: Publish) -> Got:
    identifiers = tuple(sorted(message.properties.subscription_identifiers))
    return message.payload, message.qos, message.retain, identifiers


async def test_each_client_gets_one_copy_with_its_filters_options_merged() -> None:
    here = Setting(FakeClient("c"), FakeClient("d"))
    here.subscribe("c", "a/b", Subscription(1, subscription_id=1))
    here.subscribe("c", "a/+", Subscription(2, subscription_id=2, retain_as_published=True))
    here.subscribe("c", "#", Subscription(0))
    here.subscribe("d", "a/+", Subscription(0, subscription_id=9))
    for number in range(2):
        here.take(Sent((0, number), "a/b", 2, retain=True), "#", "a/b", "a/+", "a/b", "#")
        payload = b"0:%d" % number
        assert here.got("c") == [(payload, 2, True, (1, 2))]
        assert here.got("d") == [(payload, 0, False, (9,))]
    assert here.counters.deliveries == 4
    assert here.counters.repeated_records == 4


async def test_a_subscription_that_is_newer_than_the_message_does_not_hold_it_back() -> None:
    """The message predates the subscription, so the persisted log has no record of it."""
    here = Setting(FakeClient("c", is_persistent=True))
    here.subscribe("c", "a/+", Subscription(0, subscription_id=1))
    here.deduplication.see(0, 5)  # as reported by the reader of another log
    here.subscribe("c", "a/b", Subscription(1, subscription_id=2))
    here.take(Sent((0, 5), "a/b", 1), "a/+")
    assert here.got("c") == [(b"0:5", 0, False, (1,))]


FILTERS = ("a/b", "a/+", "a/#", "#", "+/b", "b")
OPTIONS = st.builds(
    Subscription, st.integers(0, 2), st.booleans(), st.booleans(), st.none() | st.sampled_from([1, 2, 300])
)
HELD = st.dictionaries(st.sampled_from(FILTERS), OPTIONS, max_size=5)


@dataclass
class Router:
    """One router incarnation, with its own start offset and its own order of each message's records."""

    records: list[tuple[int, Sent, str]] = field(default_factory=list)

    @classmethod
    def routing(cls, sent: list[Sent], filters: Iterable[str], begins: int, late: str, knows: int) -> Router:
        """`late` is a filter that it knows of from a message on."""
        return cls(
            [
                (number, message, filter)
                for number, message in enumerate(sent)
                if number >= begins
                for filter in filters
                if matches(filter, message.topic) and (filter != late or number >= knows)
            ]
        )


@dataclass
class Run:
    """What a run is made of."""

    held: dict[str, dict[str, Subscription]]
    late: tuple[str, str, Subscription]
    """A subscription that is made during the run: client, filter, options."""
    served: int
    """It is made here when the first record of this message, or a later one, comes."""
    made: int
    """It is acknowledged before this message is published."""
    sent: list[Sent]
    routers: list[Router]


@st.composite
def runs(draw: st.DrawFn) -> Run:
    held = {client: draw(HELD) for client in "cd"}
    late = draw(st.sampled_from("cd")), draw(st.sampled_from(FILTERS)), draw(OPTIONS)
    offsets: Counter[int] = Counter()
    sent: list[Sent] = []
    for partition in draw(st.lists(st.integers(0, 1), max_size=6)):
        topic, publisher = draw(st.sampled_from(["a/b", "a/c", "b"])), draw(st.sampled_from("cdp"))
        place = partition, offsets[partition]
        sent.append(Sent(place, topic, draw(st.integers(0, 2)), publisher, draw(st.booleans())))
        offsets[partition] += 1
    made = draw(st.integers(0, len(sent)))
    routers = [
        Router.routing(
            sent,
            draw(st.permutations(FILTERS)),
            begins if is_second else 0,
            late[1] if late[1] not in held["c"] | held["d"] else "",
            draw(st.integers(0, made)),
        )
        for is_second, begins in ((False, 0), (True, draw(st.integers(0, len(sent)))))
    ]
    return Run(held, late, draw(st.integers(0, made)), made, sent, routers)


def interleaved(run: Run, turns: list[int]) -> Iterator[tuple[int, Sent, str]]:
    """Interleave two routers, each in order; the second starts at an offset that the first has reached."""
    first, second = (list(router.records) for router in run.routers)
    begins = second[0][0] if second else 0
    while first and first[0][0] < begins:
        yield first.pop(0)
    for number, turn in enumerate(turns):
        queue = first if number % 2 else second
        yield from queue[:turn]
        del queue[:turn]
    yield from first
    yield from second


@given(runs(), st.lists(st.integers(0, 7), max_size=10))
def test_each_client_gets_each_message_once(run: Run, turns: list[int]) -> None:
    asyncio.run(check(run, interleaved(run, turns)))


async def check(run: Run, records: Iterable[tuple[int, Sent, str]]) -> None:
    here = Setting(FakeClient("c"), FakeClient("d"))
    for client, held in run.held.items():
        for filter, subscription in held.items():
            here.subscribe(client, filter, subscription)
    is_served = False
    for number, sent, filter in records:
        if number >= run.served and not is_served:
            is_served = True
            here.subscribe(*run.late)
        here.take(sent, filter)
    for client in "cd":
        got = here.got(client)
        for number, sent in enumerate(run.sent):
            mine = [packet for packet in got if packet[0] == b"%d:%d" % sent.place]
            expect(client, number, sent, mine, run)
        for partition in (0, 1):
            # Two topics may be reordered if only one router knew the filter; no order is guaranteed then.
            for topic in ("a/b", "a/c", "b"):
                places = [
                    b"%d:%d" % message.place
                    for message in run.sent
                    if message.place[0] == partition and message.topic == topic
                ]
                assert (came := [packet[0] for packet in got if packet[0] in places]) == sorted(came)


def expect(client: str, number: int, sent: Sent, mine: list[Got], run: Run) -> None:
    """One copy for all applicable filters; a concurrent subscription may or may not apply."""
    before = run.held[client]
    after = dict(before)
    if run.late[0] == client:
        after[run.late[1]] = run.late[2]
    sure = by(after if number >= run.made else before, client, sent)
    possible = [sure] if number >= run.made else [sure, by(after, client, sent)]
    assert len(mine) <= 1
    if not mine:
        assert not all(possible)
        return
    assert mine[0][1:] in possible


def by(held: dict[str, Subscription], client: str, sent: Sent) -> tuple[int, bool, tuple[int, ...]] | None:
    """The expected QoS, RETAIN and identifiers; None for no copy."""
    counting: Collection[Subscription] = [
        subscription
        for filter, subscription in held.items()
        if matches(filter, sent.topic) and not (subscription.no_local and client == sent.publisher)
    ]
    if not counting:
        return None
    qos = min(sent.qos, max(subscription.qos for subscription in counting))
    retain = sent.retain and any(subscription.retain_as_published for subscription in counting)
    return (
        qos,
        retain,
        tuple(
            sorted(
                subscription.subscription_id
                for subscription in counting
                if subscription.subscription_id is not None
            )
        ),
    )


async def test_qos_0_above_a_clients_rate_is_dropped() -> None:
    slow, other = FakeClient("c"), FakeClient("d")
    here = Setting(slow, other)
    rate = Rate([Window(2, 3_600)])
    slow.outflow = Outflow(cast(Connection, slow), [rate], [rate], None)
    for client in ("c", "d"):
        here.subscribe(client, "t", Subscription(1))
    for number in range(3):
        here.take(Sent((0, number), "t", 0), "t")
    assert (len(here.got("c")), len(here.got("d"))) == (2, 3)
    assert (here.counters.dropped_over_rate, here.counters.deliveries) == (1, 5)


async def test_an_overflow_counts_its_client_once_and_each_dropped_message():
    slow = FakeClient("c")
    slow.disconnect_soon = Mock()
    here = Setting(slow)
    here.subscribe("c", "t", Subscription(1))
    for number in range(3_000):
        here.take(Sent((0, number), "t"), "t")
    counters = here.counters
    assert (counters.disconnected_slow, slow.disconnect_soon.call_count) == (1, 1)
    assert counters.dropped_disconnected == 3_000 - counters.deliveries > 1


async def test_a_replay_with_a_newer_table_delivers_nothing_before_an_answered_probe():
    """The client got offset 5 on another node. A router that takes over routes it again, now to this one."""
    here = Setting(FakeClient("c"))
    here.subscribe("c", "t", Subscription(0))
    answer = record_of(Sent((0, 6), "t"), PROBE_KEY)
    answer.headers()[:0] = [
        (name, b"1") for name in ("probe", "generation", "table-partition", "table-version")
    ]
    here.fanout.take([answer])
    for place in ((0, 5), (0, 7), (1, 5)):
        here.take(Sent(place, "t"), "t")
    assert [payload for payload, *_ in here.got("c")] == [b"0:7", b"1:5"]
