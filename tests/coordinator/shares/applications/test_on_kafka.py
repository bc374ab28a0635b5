"""Application share groups on two gateways and a real Kafka; the test stands in for the router."""

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.admin import AdminClient

from admin.node.combined import Gateway
from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import Subscribe, Subscription
from edge.mqtt.properties import Properties
from sluicemq.contracts.application_shares import consumer_group, share_target
from sluicemq.kafka_io.destinations import Destinations
from sluicemq.kafka_io.topics import create_topics
from sluicemq.kafka_io.transactions import Transaction
from tests.coordinator.shares.test_dispatcher import Members
from tests.live.device import Device
from tests.live.peers import eventually
from tests.live.raw import raw_connection
from tests.new_topics import await_empty, await_leaders

if TYPE_CHECKING:
    from tests.nodes import Cluster, Starting

pytestmark = [pytest.mark.system, pytest.mark.simulated]

FILTER = "t/+"
GROUP = f"$share/g/{FILTER}"


class Router:
    """Writes numbered messages to the share topic, as a router with four source partitions would."""

    def __init__(self, cluster: Cluster) -> None:
        self._topic = cluster.topics.application_share(FILTER)
        self._producer = Producer({"bootstrap.servers": cluster.kafka, "partitioner": "murmur2_random"})
        self.written = 0

    def write(self, count: int, qos: int = 1) -> list[str]:
        payloads = [str(number) for number in range(self.written, self.written + count)]
        self.written += count
        self.repeat(payloads, qos)
        return payloads

    def repeat(self, payloads: list[str], qos: int = 1) -> None:
        for number in map(int, payloads):
            source = number % 4
            headers: Any = [
                ("qos", b"%d" % qos), ("topic", b"t/x"), ("id", b"%d:%d" % (source, number)),
                ("filter", FILTER.encode()),
            ]  # fmt: skip
            self._producer.produce(self._topic, b"%d" % number, b"%d" % source, headers=headers)
        assert not self._producer.flush(30)


class ApplicationMembers(Members):
    def __init__(self) -> None:
        super().__init__(GROUP)

    async def take(self, count: int) -> list[str]:
        """Sorted, because a share topic has several partitions."""
        return sorted(await super().take(count), key=int)


@pytest.fixture
def entity(cluster: Cluster) -> str:
    """The Kafka topic of the filter."""
    topic = cluster.topics.of_application_share(FILTER)
    create_topics(cluster.kafka, [topic], replication=1)
    await_leaders(cluster.kafka, [topic])
    return topic.name


@pytest.fixture
async def two(start: Starting) -> tuple[tuple[Gateway, MqttAddress], tuple[Gateway, MqttAddress]]:
    first, other = await asyncio.gather(
        *(start(node, application_clients="app.*") for node in ("gw1", "gw2"))
    )
    return first, other


@pytest.mark.long_repeats
@pytest.mark.parametrize(("version", "code"), [(4, 0x80), (5, 0x83)])
async def test_subscribing_without_a_share_topic_is_rejected(
    start: Starting, caplog: pytest.LogCaptureFixture, version: int, code: int
) -> None:
    _, at = await start("gw1", application_clients="app.*")
    async with raw_connection(at, version, "app1", clean_start=False, properties=expiring(version)) as raw:
        raw.send(Subscribe(1, (Subscription(GROUP, 1),)))
        assert (await Device(raw).next()).reason_codes == (code,)
    assert "share create --kafka" in caplog.text
    assert f" {FILTER}`" in caplog.text


def expiring(version: int) -> Properties:
    return Properties(session_expiry_interval=60) if version == 5 else Properties()


@pytest.mark.usefixtures("entity")
@pytest.mark.parametrize(("published", "granted"), [(1, 1), (0, 1), (1, 0)])
@pytest.mark.long_repeats
@pytest.mark.only_real("it describes a consumer group")
async def test_each_message_goes_to_one_member(
    cluster: Cluster, two: Any, unique: Callable[[str], str], published: int, granted: int
) -> None:
    router, members = Router(cluster), ApplicationMembers()
    router.write(20)  # before anybody has subscribed
    (_, here), (_, other) = two
    async with (
        members.member(here, unique("app"), qos=granted) as a,
        members.member(here, unique("app"), qos=granted) as b,
        members.member(other, unique("app"), qos=granted) as c,
    ):
        await balanced(cluster, 2)
        sent = router.write(400, published)
        router.repeat(sent[-20:], published)
        sent += router.write(40, published)
        assert await members.take(440) == sent
        assert all([a.payloads, b.payloads, c.payloads])
        for member in (a, b, c):  # in order per source
            for source in range(4):
                mine = [number for number in map(int, member.payloads) if number % 4 == source]
                assert mine == sorted(mine)
        assert members.came.empty()


@pytest.mark.usefixtures("entity")
async def test_a_member_on_a_remote_edge(cluster, start, unique):
    router, members = Router(cluster), ApplicationMembers()
    _, combined = await start("gw1", application_clients="app.*")
    _, edge = await start("edge1", application_clients="app.*", role="edge")
    async with members.member(edge, unique("app")) as remote:
        for qos in (0, 1):
            assert router.write(10, qos) == await members.take(10)
        async with members.member(combined, unique("app")) as local:
            assert router.write(20) == await members.take(20)
            assert (len(remote.payloads), len(local.payloads)) == (30, 10)


@pytest.mark.long_repeats
@pytest.mark.usefixtures("entity")
@pytest.mark.parametrize("has_member", [True, False])
@pytest.mark.only_real("it deletes a consumer group")
async def test_a_group_whose_offsets_expired_keeps_its_backlog_while_it_has_a_member(
    cluster, start, unique, monkeypatch, has_member
):
    monkeypatch.setattr("coordinator.shares.applications.start_offsets._CACHED", 0)
    router, members = Router(cluster), ApplicationMembers()
    _, at = await start("gw1", application_clients="app.*")
    async with members.member(at, unique("app")) as first:
        if not has_member:
            await first.unsubscribe(GROUP)
        await first.leave()
    backlog = router.write(100)
    admin = AdminClient({"bootstrap.servers": cluster.kafka})
    group = consumer_group(cluster.topics.prefix, "g", share_target(FILTER))
    async with asyncio.timeout(60):  # Kafka deletes the group, as it does after 7 days, once it is empty
        while await asyncio.to_thread(admin.delete_consumer_groups([group])[group].exception):
            continue
    async with members.member(at, unique("app")):
        expected = (backlog if has_member else []) + router.write(4)
        assert await asyncio.wait_for(members.take(len(expected)), 30) == expected


@pytest.mark.usefixtures("entity")
async def test_a_group_has_its_strategy(
    cluster: Cluster, start: Starting, unique: Callable[[str], str]
) -> None:
    router, members = Router(cluster), ApplicationMembers()
    _, at = await start("gw1", application_clients="app.*", share_strategies="g=sticky")
    async with members.member(at, unique("app")) as a, members.member(at, unique("app")) as b:
        assert router.write(40) == await members.take(40)
        assert sorted([a.payloads, b.payloads], key=len)[0] == []


@pytest.mark.usefixtures("entity")
async def test_an_uncommitted_batch_is_delivered_once(
    cluster: Cluster, two: Any, unique: Callable[[str], str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Simulates gateways that die after writing a whole batch."""
    send_offsets = Transaction.send_offsets
    left = [1, 1]

    def fail(self, offsets, group):
        if left and offsets[0].metadata and offsets[0].topic == cluster.topics.application_share(FILTER):
            left.pop()
            self.flush()
            raise KafkaException(KafkaError(KafkaError._FAIL, "as if it died"))
        send_offsets(self, offsets, group)

    monkeypatch.setattr(Transaction, "send_offsets", fail)
    router, members = Router(cluster), ApplicationMembers()
    (_, here), (_, other) = two
    async with members.member(here, unique("app")), members.member(other, unique("app")):
        assert router.write(60) == await members.take(60)
        assert router.write(8) == await members.take(8)
        assert not left
        assert members.came.empty()


@pytest.mark.long
@pytest.mark.usefixtures("entity")
async def test_a_member_whose_topic_is_unavailable_is_not_chosen(cluster, start, unique, monkeypatch):
    members, name = ApplicationMembers(), unique("app")
    monkeypatch.setattr(Destinations, "unavailable", lambda *_: {cluster.topics.application(name)})
    _, address = await start("gw1", application_clients="app.*")
    async with members.member(address, name) as skipped, members.member(address, unique("app")):
        assert Router(cluster).write(20) == await members.take(20)
        assert not skipped.payloads


@pytest.mark.long
async def test_records_of_a_recreated_share_topic_are_not_duplicates(
    cluster: Cluster, entity: str, start: Starting, unique: Callable[[str], str]
) -> None:
    """Its offsets restart, so they overlap with those of the deleted topic."""
    members = ApplicationMembers()
    _, address = await start("gw1", application_clients="app.*")
    name = unique("app")
    router = Router(cluster)
    async with members.member(address, name) as here:
        assert router.write(40) == await members.take(40)
        await here.leave()
    admin = AdminClient({"bootstrap.servers": cluster.kafka})
    admin.delete_topics([entity])[entity].result()
    await eventually(lambda: entity not in admin.list_topics(timeout=10).topics, "it is removed")
    fresh = cluster.topics.of_application_share(FILTER)
    create_topics(cluster.kafka, [fresh], replication=1)
    await_empty(cluster.kafka, fresh)
    router = Router(cluster)
    router.written = 40
    async with members.member(address, name):
        assert router.write(8) == await members.take(8)


async def balanced(cluster: Cluster, gateways: int) -> None:
    """Wait until the given number of gateways share the partitions."""
    group = consumer_group(cluster.topics.prefix, "g", share_target(FILTER))
    admin = AdminClient({"bootstrap.servers": cluster.kafka})

    def is_balanced() -> bool:
        described = admin.describe_consumer_groups([group])[group].result()
        shares = [len(member.assignment.topic_partitions) for member in described.members]
        return len(shares) == gateways and sum(shares) == 4 and all(shares)

    await eventually(is_balanced, f"{gateways} gateways share the entity")
