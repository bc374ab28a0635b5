"""Applications on two gateways and a real Kafka; the test stands in for the router."""

import asyncio
import itertools
from collections import defaultdict
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import PubAck, Publish, SubAck, Subscribe, Subscription
from edge.mqtt.properties import Properties
from sluicemq.contracts import session_record
from sluicemq.contracts.application_progress import Progress
from sluicemq.contracts.cluster_settings import APPLICATION_CLIENTS, RecordedSetting
from sluicemq.kafka_io.agreement import Agreement
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.topics import delete_records
from tests.coordinator.publishing.test_batch_publisher import records
from tests.edge.gateway.delivery.devices.client import message_headers
from tests.edge.mqtt.test_reading import read_all
from tests.live.peers import eventually
from tests.live.raw import Raw, raw_connection
from tests.nodes import Cluster, SharedGateways, Starting

pytestmark = [pytest.mark.system, pytest.mark.simulated]

TOPIC = "a"
SOURCES = defaultdict(itertools.count(1_000_000, 1_000_000).__next__)
"""Each client's first source offset. A subscription starts after the end of `tbmq.msg.all`, and all offsets seen."""


class Application:
    """A packet-level client."""

    def __init__(self, raw: Raw) -> None:
        self.raw = raw
        self.session_present = bool(raw.connack[2] & 1)

    async def next(self) -> Any:
        frame = await self.raw.packet()
        assert frame, "the gateway ended the connection"
        [packet] = read_all([frame], self.raw.version)
        return packet

    async def take(self, count: int) -> list[int]:
        """Receive and acknowledge messages; returns their numbers."""
        numbers = []
        for _ in range(count):
            packet = await self.next()
            assert isinstance(packet, Publish)
            numbers.append(int(packet.payload))
            self.raw.send(PubAck(packet.packet_id))
        return numbers

    async def subscribe(self, qos: int = 2) -> None:
        self.raw.send(Subscribe(1, (Subscription(TOPIC, qos),)))
        assert await self.next() == SubAck(1, (qos,))

    async def leave(self) -> None:
        self.raw.send("E000")
        await self.raw.until_end()


@asynccontextmanager
async def application(
    address: MqttAddress, client_id: str, version: int = 5, clean_start: bool = False, expiry: int = 3600
) -> AsyncIterator[Application]:
    properties = Properties(session_expiry_interval=expiry) if version == 5 else Properties()
    async with raw_connection(
        address, version, client_id, clean_start=clean_start, properties=properties
    ) as raw:
        yield Application(raw)


class Router:
    """Writes what a router would."""

    def __init__(self, cluster: Cluster, client_id: str) -> None:
        self._producer = Producer({"bootstrap.servers": cluster.kafka, "linger.ms": 5})
        self._topic = cluster.topics.application(client_id)
        self._source, self._next = SOURCES[client_id], 0

    def write(self, count: int) -> list[int]:
        """Write messages; returns their numbers."""
        numbers = list(range(self._next, self._next + count))
        self.repeat(*numbers)
        self._next += count
        return numbers

    def repeat(self, *numbers: int) -> None:
        for number in numbers:
            headers: Any = message_headers((0, self._source + number), 1, TOPIC, TOPIC)
            self._producer.produce(self._topic, b"%d" % number, b"0", headers=headers)
        assert self._producer.flush(30) == 0


@pytest.fixture
async def two(start: Starting, request) -> tuple[MqttAddress, MqttAddress]:
    """Two gateways; a parameter gives the second one's role."""
    roles = {"gw1": "combined", "gw2": getattr(request, "param", "combined")}
    starting = (start(node, role=role, application_clients="app.*") for node, role in roles.items())
    (_, first), (_, other) = await asyncio.gather(*starting)
    return first, other


@pytest.fixture(params=["plain", "hashed"])
def client_id(unique: Callable[[str], str], request: pytest.FixtureRequest) -> str:
    """A unique client id."""
    name = unique("app")
    return name if request.param == "hashed" else name.replace("-", "x")


@pytest.mark.parametrize(
    ("version", "two", "client_id"),
    [(4, "combined", "plain"), (5, "combined", "hashed"), (5, "edge", "plain")],
    indirect=["two", "client_id"],
)
async def test_messages_queued_while_offline_are_delivered(
    cluster: Cluster, two: tuple[MqttAddress, MqttAddress], client_id: str, version: int
) -> None:
    router = Router(cluster, client_id)
    async with application(two[0], client_id, version) as here:
        assert not here.session_present
        await here.subscribe()
        assert await here.take(len(live := router.write(5))) == live
        await here.leave()
    away = router.write(3_000)
    router.repeat(3, 7)
    away += router.write(10)
    async with application(two[1], client_id, version) as here:
        assert here.session_present
        assert await here.take(len(away)) == away
        assert await here.take(len(back := router.write(5))) == back
        await here.leave()
    new = router.write(1)
    async with application(two[1], client_id, version) as here:  # On the same reader as before.
        assert await here.take(1) == new


async def test_unread_messages_that_retention_deleted_count_once(cluster, start, unique):
    gateway, address = await start("gw1", application_clients="app.*")
    router = Router(cluster, client_id := unique("app"))
    async with application(address, client_id) as here:
        await here.subscribe()
        assert await here.take(len(live := router.write(3))) == live
        await here.leave()
    kept = router.write(10)[4:]
    delete_records(cluster.kafka, cluster.topics.application(client_id), {0: 3 + 4})
    for _ in range(2):
        async with application(address, client_id) as here:
            assert await here.take(len(kept)) == kept
            await here.leave()
        await eventually(lambda: gateway.counters.dropped_retention, "the count")
        kept = router.write(2)
    assert gateway.counters.dropped_retention == 4


class TestOnTwoGateways(SharedGateways):
    async def test_a_manually_deleted_topic_is_recreated(
        self, cluster: Cluster, two: tuple[MqttAddress, MqttAddress], client_id: str
    ) -> None:
        async with application(two[0], client_id) as here:
            await here.subscribe()
            numbers = Router(cluster, client_id).write(3)
            assert await here.take(3) == numbers
            await here.leave()
        admin = AdminClient({"bootstrap.servers": cluster.kafka})
        admin.delete_topics([cluster.topics.application(client_id)])[
            cluster.topics.application(client_id)
        ].result()
        await gone(cluster, client_id)
        async with application(two[1], client_id) as here:
            assert here.session_present
            Router(cluster, client_id).write(5)  # a replay: the first three are duplicates
            assert await here.take(2) == [3, 4]

    async def test_the_floor_is_reported_to_the_owner(
        self, cluster: Cluster, two: tuple[MqttAddress, MqttAddress], client_id: str
    ) -> None:
        router = Router(cluster, client_id)
        async with application(two[0], client_id) as here:
            await here.subscribe()
            router.write(3)
            packets = [await here.next() for _ in range(3)]
            for packet in packets[1:]:
                here.raw.send(PubAck(packet.packet_id))
            await here.leave()
        async with application(two[1], client_id):
            pass  # The owner has applied all that came before.
        progress = await stored(cluster, client_id, session_record.progress_key(client_id))
        assert progress == Progress(0, acked=(1, 3))


@pytest.mark.long_repeats
async def test_a_slow_client_loses_nothing(cluster: Cluster, start: Starting, client_id: str) -> None:  # I10
    _, address = await start("gw1", application_clients="app.*", max_queued=50)
    router = Router(cluster, client_id)
    async with application(address, client_id) as here:
        await here.subscribe()
        numbers = router.write(5_000)
        assert await here.take(len(numbers)) == numbers


async def test_an_application_without_a_topic_has_no_persistent_session(
    cluster: Cluster, start: Starting, unique: Callable[[str], str]
) -> None:
    _, address = await start("gw1", application_clients="app.*", application_id_validation=False)
    hashed, plain = unique("app"), unique("app").replace("-", "x")
    for client_id, expiry in ((hashed, 0), (plain, None)):
        async with raw_connection(
            address, 5, client_id, clean_start=False, properties=Properties(session_expiry_interval=60)
        ) as raw:
            [connack] = read_all([raw.connack], raw.version)
            assert connack.properties.session_expiry_interval == expiry  # type: ignore[union-attr]
    topics = AdminClient({"bootstrap.servers": cluster.kafka}).list_topics(timeout=10).topics
    assert cluster.topics.application(plain) in topics
    assert cluster.topics.application(hashed) not in topics
    session = await stored(cluster, hashed)
    assert isinstance(session, session_record.SessionRecord)
    assert "letters and digits" in session.warning


@pytest.mark.long_repeats
async def test_an_application_becomes_a_device(cluster: Cluster, start: Starting, client_id: str) -> None:
    _, as_application = await start("gw1", application_clients="app.*", app_removal_delay=0)
    Agreement(SettingsLog(cluster.kafka, cluster.topics).read()).change(
        RecordedSetting(APPLICATION_CLIENTS, "")
    )
    _, as_device = await start("gw2", app_removal_delay=0)
    router = Router(cluster, client_id)
    async with application(as_application, client_id) as here:
        await here.subscribe()
        router.write(1)
        await here.leave()
    async with application(as_device, client_id) as here:
        assert not here.session_present
        await gone(cluster, client_id)
        await here.leave()
    async with application(as_application, client_id) as here:
        assert not here.session_present
        await here.subscribe()
        assert await here.take(len(new := router.write(2))) == new


async def gone(cluster: Cluster, client_id: str) -> None:
    """Wait until a client's topic is removed."""
    admin = AdminClient({"bootstrap.servers": cluster.kafka})
    name = cluster.topics.application(client_id)
    await eventually(lambda: name not in admin.list_topics(timeout=10).topics, f"{name} is removed")


async def stored(cluster: Cluster, client_id: str, key: bytes | None = None) -> object:
    """The last record of `tbmq.client.session` under a key."""
    wanted = key or session_record.session_key(client_id)
    found = await asyncio.to_thread(records, cluster, cluster.topics.sessions)
    values = [record.value() for record in found if record.key() == wanted and record.value() is not None]
    return session_record.decode(wanted, values[-1])
