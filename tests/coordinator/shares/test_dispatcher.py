"""Share groups over two gateways on a real Kafka; the test writes what the router would."""

import asyncio
import itertools
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import pytest
from confluent_kafka import Producer

from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import PubAck, PubComp, Publish, PubRec, PubRel
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.contracts.kafka_topics import subscription_partition
from sluicemq.contracts.subscription_record import DEVICE_KIND, SubscriptionRecord, encode_key, encode_value
from tests.edge.mqtt.test_reading import read_all
from tests.live.device import Device
from tests.live.raw import Raw, raw_connection
from tests.nodes import PARTITIONS, Cluster, SharedGateways

pytestmark = [pytest.mark.system, pytest.mark.simulated]

GROUP = "$share/g/t"
_numbers = itertools.count()


class Router:
    """Writes messages for the group, numbered by source offset."""

    def __init__(self, cluster: Cluster) -> None:
        self.group = GROUP
        self._topic = cluster.topics.shares
        self._producer = Producer({"bootstrap.servers": cluster.kafka, "partitioner": "murmur2_random"})
        self.written = 0

    def write(self, count: int, qos: int = 1) -> list[str]:
        """Messages whose payloads are returned."""
        numbers = range(self.written, self.written + count)
        self.written += count
        for number in numbers:
            headers: list[tuple[str, str | bytes | None]] = [
                ("qos", b"%d" % qos), ("topic", b"t"), ("id", b"0:%d" % number), ("filter", self.group.encode())
            ]  # fmt: skip
            self._producer.produce(self._topic, b"%d" % number, self.group.encode(), headers=headers)
        assert not self._producer.flush(120)
        return [str(number) for number in numbers]

    def produce(self, topic: str, key: bytes, value: bytes | None, partition: int) -> None:
        self._producer.produce(topic, value, key, partition)
        assert not self._producer.flush(120)


class Member:
    """A packet-level client with manual acknowledgements."""

    def __init__(self, raw: Raw, came: asyncio.Queue[str]) -> None:
        self.raw = raw
        self.payloads: list[str] = []
        self.is_acknowledging = True
        self.serving: asyncio.Task[None] | None = None
        self._came = came

    async def serve(self) -> None:
        while frame := await self.raw.packet():
            [packet] = read_all([frame], self.raw.version)
            if isinstance(packet, PubRel):
                self.raw.send(PubComp(packet.packet_id))
                continue
            assert isinstance(packet, Publish)
            if packet.qos and self.is_acknowledging:
                self.raw.send((PubAck if packet.qos == 1 else PubRec)(packet.packet_id))
            self.payloads.append(packet.payload.decode())
            self._came.put_nowait(self.payloads[-1])

    async def unsubscribe(self, group: str) -> None:
        """Only while no message is under way."""
        self.serving.cancel()
        await asyncio.wait([self.serving])
        await Device(self.raw).unsubscribe(group)
        self.serving = asyncio.create_task(self.serve())

    async def leave(self, expiry: int | None = None) -> None:
        """Disconnect, and wait until the gateway has processed it."""
        self.raw.send("E000" if expiry is None else f"E00700 05 11 {expiry:08x}")
        assert self.serving is not None
        await asyncio.wait_for(self.serving, 60)


class Members:
    """Connects members and collects their messages."""

    def __init__(self, group: str = GROUP) -> None:
        self._group = group
        self.came: asyncio.Queue[str] = asyncio.Queue()

    @asynccontextmanager
    async def member(
        self, at: MqttAddress, client_id: str, persistent: bool = True, qos: int = 2
    ) -> AsyncIterator[Member]:
        asked = Properties(session_expiry_interval=3600 if persistent else 0)
        version = ProtocolVersion.V5
        async with raw_connection(at, version, client_id, clean_start=False, properties=asked) as raw:
            member = Member(raw, self.came)
            if not raw.connack[2] & 1:
                await Device(raw).subscribe(self._group, qos)
            member.serving = asyncio.create_task(member.serve())
            try:
                yield member
            finally:
                member.serving.cancel()

    async def take(self, count: int) -> list[str]:
        """The next messages, from any member."""
        async with asyncio.timeout(60):
            return [await self.came.get() for _ in range(count)]


@pytest.fixture
def router(cluster: Cluster) -> Router:
    """For a new group. Its source offsets follow those of earlier tests."""
    router, number = Router(cluster), next(_numbers)
    router.group, router.written = f"$share/g{number}/t", 1_000 * number
    return router


class TestOnTwoGateways(SharedGateways):
    @pytest.mark.mqtt(v5="4.8.2-5")
    @pytest.mark.parametrize("persistent", [True, False])
    async def test_qos_2_that_was_sent_goes_to_nobody_else(
        self,
        two: tuple[MqttAddress, MqttAddress],
        router: Router,
        unique: Callable[[str], str],
        persistent: bool,
    ) -> None:
        """Whether its PUBREC came or not [MQTT-4.8.2-5]."""
        members, a = Members(router.group), unique("a")
        async with members.member(two[0], a, persistent) as first:
            first.is_acknowledging = False
            sent = router.write(5, 2)
            assert await members.take(5) == sent
            async with members.member(two[1], unique("b")):
                await first.leave(expiry=0)
                more = router.write(5, 2)
                assert await members.take(5) == more

    async def test_a_stalled_gateway_cannot_remove_a_member(
        self,
        two: tuple[MqttAddress, MqttAddress],
        router: Router,
        cluster: Cluster,
        unique: Callable[[str], str],
    ) -> None:
        members, name = Members(router.group), unique("a")
        stale = SubscriptionRecord(
            name, "t", "gw1", 2, router.group.split("/")[1], kind=DEVICE_KIND, online=False
        )
        async with members.member(two[1], name):
            first = router.write(5)
            assert await members.take(5) == first
            place = subscription_partition(router.group, PARTITIONS)
            router.produce(
                cluster.topics.subscriptions, encode_key(name, router.group), encode_value(stale), place
            )
            more = router.write(5)
            assert await members.take(5) == more
