"""The tail and the barrier on a real Kafka: an item waits for the log's end offset at its entry."""

import asyncio
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from coordinator.logs import Logs
from coordinator.services import Services
from coordinator.subscriptions.route_headers import RouteHeaders
from coordinator.subscriptions.service import SubscriptionService
from edge.gateway.link.replies import ask
from sluicemq.contracts import subscription_record
from sluicemq.contracts.kafka_topics import subscription_partition
from sluicemq.contracts.link.subscriptions import RemoveLeftovers, SubscriptionsContradicted
from sluicemq.contracts.publish_record import RouteHit, routes_header
from sluicemq.contracts.route_table import DEVICE, NODE
from sluicemq.contracts.subscription_record import DEVICE_KIND, NODE_KIND, SubscriptionRecord
from sluicemq.kafka_io.appender import Appender
from sluicemq.kafka_io.recipient_lists import NO_LISTS
from sluicemq.kafka_io.shared_reader import STATE_SETTINGS, SharedReader
from sluicemq.telemetry.counters import Counters
from tests.links import FakeLink

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.nodes import Cluster

pytestmark = pytest.mark.integration


class Setting:
    """A tail and a barrier, and a way to append to the log and wait until it is durable."""

    def __init__(self, cluster: Cluster, node: str = "gw1") -> None:
        self.topic = cluster.topics.subscriptions
        self.counters, self.appender, services = Counters(), Appender(cluster.kafka), Services()
        context = SimpleNamespace(
            node=node,
            kafka=cluster.kafka,
            reader=SharedReader(cluster.kafka, "state", STATE_SETTINGS),
            topics=cluster.topics,
            counters=self.counters,
            partitions={self.topic: 2},
            services=services,
            lists=NO_LISTS,
            logs=Logs(cluster.topics, 2, self.appender),
        )
        self.service = SubscriptionService(context)
        self.tail, self.pending = self.service.tail, self.service.pending
        self.link, self.contradicted = FakeLink(services, node=node), []
        self.link.listen(SubscriptionsContradicted, lambda event: self.contradicted.extend(event.keys))
        self.released: asyncio.Queue[str] = asyncio.Queue()

    def enter(self, item: str) -> None:
        self.service._barrier.enter(lambda: self.released.put_nowait(item))

    async def append(self, key: bytes, value: bytes | None, filter: str, headers=()) -> None:
        durable = asyncio.get_running_loop().create_future()
        partition = subscription_partition(filter, 2)
        self.appender.append(
            self.topic, value, key, list(headers), lambda *_: durable.set_result(None), partition
        )
        await durable

    async def subscribe(
        self, client_id: str, filter: str, node: str = "gw2", qos: int = 0, kind: str = NODE_KIND
    ) -> None:
        record = SubscriptionRecord(client_id, filter, node, qos, kind=kind)
        key = subscription_record.encode_key(client_id, filter)
        await self.append(key, subscription_record.encode_value(record), filter)

    async def unsubscribe(self, client_id: str, filter: str) -> None:
        await self.append(subscription_record.encode_key(client_id, filter), None, filter)

    async def caught_up(self) -> None:
        self.enter("caught up")
        assert await self.released.get() == "caught up"


@pytest.fixture
async def setting(cluster: Cluster):
    yield (setting := Setting(cluster))
    await setting.service.stop()
    setting.appender.flush(120)


async def test_an_item_waits_for_all_that_was_durable_before_it(setting: Setting) -> None:
    setting.tail.start()
    for number in range(50):  # each round: durable, enter, released; never released before the tail has it
        await setting.subscribe(f"c{number}", f"t/{number}")
        setting.enter(str(number))
        assert await setting.released.get() == str(number)
        assert setting.pending.match(f"t/{number}", 0) == [RouteHit(f"t/{number}", "gw2")]


async def test_system_messages_wait_for_the_event_loop_only_while_they_have_routes(setting: Setting) -> None:
    messages = [("$SYS/a", 1, 100)]
    routes = RouteHeaders(setting.service.view(lambda: False), setting.pending, None)
    await setting.subscribe("c", "#", kind=DEVICE_KIND)
    await setting.service.load()
    setting.tail.start()
    assert routes.of_system(messages) is None  # this call blocks the event loop
    assert routes.version == setting.pending.version(1) != ()
    for _ in range(10):
        await setting.subscribe("d", "$SYS/+", qos=1)
        found = await asyncio.to_thread(routes.of_system, messages)
        assert found == [routes_header([RouteHit("$SYS/+", "gw2")])]
        setting.pending.prune(subscription_partition("$SYS/+", 2), 100)
        assert routes.of_system(messages) is None
        assert routes.version == setting.pending.version(1)


async def test_items_are_released_in_order(setting: Setting) -> None:
    setting.tail.start()
    for number in range(1_000):
        setting.enter(str(number))
        if number % 100 == 0:
            await asyncio.sleep(0)
    assert [await setting.released.get() for _ in range(1_000)] == [str(number) for number in range(1_000)]


async def test_nothing_is_released_before_the_tail_reads(setting: Setting) -> None:
    await setting.subscribe("c", "t")
    known = asyncio.Event()
    when_reached = setting.tail.when_reached

    def noted(ends: dict[int, int], reached: Callable[[], None]) -> None:
        when_reached(ends, reached)
        known.set()

    setting.tail.when_reached = noted  # type: ignore[method-assign]
    setting.enter("early")
    await known.wait()  # the end is known: one record, which the tail has not read
    assert setting.released.empty()
    setting.tail.start()
    assert await setting.released.get() == "early"


async def test_leftovers_are_this_nodes_live_subscriptions(setting: Setting) -> None:
    await setting.subscribe("mine", "kept", node="gw1")
    await setting.subscribe("mine", "ended", node="gw1")
    await setting.unsubscribe("mine", "ended")
    await setting.subscribe("moved", "t", node="gw1")
    await setting.subscribe("moved", "t", node="gw2")
    await setting.subscribe("persistent", "t", node="gw1", kind=DEVICE_KIND)
    setting.tail.start()
    await setting.caught_up()
    keys = [b"mine\0kept", b"mine\0ended", b"moved\0t", b"persistent\0t"]
    assert [key for key in keys if setting.service.is_clean_at("gw1", key)] == keys[:1]
    for _ in range(2):
        await ask(setting.link, RemoveLeftovers())
        await setting.caught_up()
        assert sum(setting.tail.positions.values()) == 7, "one tombstone"
        assert not setting.service.is_clean_at("gw1", keys[0])


async def test_a_node_is_notified_of_its_own_subscriptions_only(setting: Setting) -> None:
    setting.tail.start()
    await setting.subscribe("here", "t", node="gw1", kind=DEVICE_KIND)
    await setting.subscribe("gone", "t", node="gw1")
    await setting.subscribe("foreign", "t")
    await setting.unsubscribe("foreign", "t")
    await setting.caught_up()
    assert setting.contradicted == []
    await setting.subscribe("here", "t", node="gw2", kind=DEVICE_KIND)
    await setting.unsubscribe("gone", "t")
    await setting.caught_up()
    assert setting.contradicted == [b"here\0t", b"gone\0t"]


async def test_an_ended_or_clean_subscription_loses_its_device_route(setting: Setting) -> None:
    setting.tail.start()
    for client_id in ("stays", "leaves", "becomes clean"):
        await setting.subscribe(client_id, "t", qos=1, kind=DEVICE_KIND)
    await setting.unsubscribe("leaves", "t")
    await setting.caught_up()
    assert set(setting.pending.match("t", 1)) == {
        RouteHit("t", "stays", DEVICE),
        RouteHit("t", "becomes clean", DEVICE),
    }
    await setting.subscribe("becomes clean", "t")
    await setting.caught_up()
    assert set(setting.pending.match("t", 1)) == {RouteHit("t", "stays", DEVICE), RouteHit("t", "gw2", NODE)}


async def test_poison_records_are_counted_and_skipped(setting: Setting) -> None:
    for key, value in (
        (b"no separator", b"{}"),
        (b"c\0f", b"not json"),
        (b"\xff\0f", b"{}"),
        (b"c\0f", b'{"filter":1}'),
    ):
        await setting.append(key, value, "f")
    await setting.subscribe("c", "good")
    setting.tail.start()
    await setting.caught_up()
    assert setting.pending.match("good", 0) == [RouteHit("good", "gw2")]
    assert setting.counters.poison_records == 4


async def test_a_late_tombstone_is_known_by_its_header(setting: Setting) -> None:
    setting.tail.start()
    key, value = (
        b"c\0t",
        subscription_record.encode_value(SubscriptionRecord("c", "t", "gw1", 1, kind=DEVICE_KIND)),
    )
    await setting.append(key, value, "t", subscription_record.encode_headers(16_000))
    await setting.append(key, None, "t", subscription_record.encode_headers(10_000))
    await setting.caught_up()
    await asyncio.sleep(0)
    assert (setting.pending.match("t", 1), setting.contradicted) == ([RouteHit("t", "c", "device")], [key])
