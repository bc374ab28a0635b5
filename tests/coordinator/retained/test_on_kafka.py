"""Repairs, expiry and the barrier on a real Kafka."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from types import SimpleNamespace

import pytest

from coordinator.retained import repairs
from coordinator.retained.service import RetainedService
from coordinator.services import Services
from sluicemq.configuration.sections.node import CoordinatorSection
from sluicemq.contracts import retained_record
from sluicemq.contracts.ordering import DEFAULT_RULES, TopicPartitioner
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.tenant_record import TenantRecords
from sluicemq.kafka_io.appender import Appender
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.records import record_headers
from sluicemq.kafka_io.shared_reader import STATE_SETTINGS, SharedReader
from sluicemq.telemetry.counters import Counters
from tests.coordinator.publishing.test_batch_publisher import records
from tests.live.peers import eventually
from tests.nodes import PARTITIONS, Cluster

pytestmark = [pytest.mark.integration, pytest.mark.simulated]

TIMEOUT = 120.0


def retained(
    topic: str, offset: int, payload: bytes = b"x", node: str = "gw1", expired_s: float | None = None
) -> RetainedRecord:
    """A record; `expired_s` seconds ago it expired."""
    said = MessageProperties()
    if expired_s is not None:
        now_ms = time.time_ns() // 1_000_000
        said = MessageProperties(message_expiry=1, published_at_ms=now_ms - round(1_000 * (expired_s + 1)))
    return RetainedRecord(PublishRecord(topic, payload, node=node, retain=True, properties=said), 0, offset)


class Node:
    """A gateway's retained messages."""

    def __init__(self, cluster: Cluster, node: str) -> None:
        self.cluster = cluster
        self.appender = Appender(cluster.kafka)
        self.counters = Counters()
        context = SimpleNamespace(
            config=CoordinatorSection(),
            tenants=TenantRecords(),
            node=node,
            kafka=cluster.kafka,
            reader=SharedReader(cluster.kafka, "state", STATE_SETTINGS),
            topics=cluster.topics,
            partitions={cluster.topics.retained: PARTITIONS},
            partitioner=TopicPartitioner(DEFAULT_RULES, 1),
            appender=self.appender,
            publish_appender=self.appender,
            counters=self.counters,
            services=Services(),
        )
        self.service = RetainedService(context)

    async def caught_up(self) -> None:
        """Wait until the view has every record that is already durable."""
        passed = asyncio.Event()
        self.service._barrier.enter(passed.set)
        async with asyncio.timeout(TIMEOUT):
            await passed.wait()

    async def append(self, *written: RetainedRecord) -> None:
        topic, errors = self.cluster.topics.retained, asyncio.Queue()
        for record in written:
            key, value = record.topic.encode(), record.record.payload or None
            headers = retained_record.encode_headers(record)
            self.appender.enqueue(topic, value, key, headers, lambda error, _: errors.put_nowait(error))
            assert await asyncio.wait_for(errors.get(), TIMEOUT) is None
        await self.caught_up()

    def held(self, topic: str) -> int | None:
        found = self.service.view.get(topic)
        return None if found is None else found.offset

    async def stop(self) -> None:
        self.appender.flush(TIMEOUT)
        await self.service.stop()


def in_log(cluster: Cluster, topic: str) -> list[tuple[int, bool]]:
    """The publish offsets of a topic's records in log order, and which are tombstones."""
    found = []
    for message in records(cluster, cluster.topics.retained):
        if message.key() == topic.encode():
            record = retained_record.decode(message.key(), message.value(), record_headers(message))
            found.append((record.offset, message.value() is None))
    return found


Starting = Callable[[str], Awaitable[Node]]


@pytest.fixture
async def start(cluster, monkeypatch):
    monkeypatch.setattr(repairs, "_DELAY", (TIMEOUT, TIMEOUT))
    nodes: list[Node] = []

    async def start_one(node: str) -> Node:
        nodes.append(Node(cluster, node))
        await nodes[-1].service.start()
        return nodes[-1]

    yield start_one
    for node in nodes:
        await node.stop()


async def test_the_gateway_that_wrote_a_stale_record_repairs_the_log(
    cluster: Cluster, start: Starting
) -> None:
    first, other = await start("gw1"), await start("gw2")
    await other.append(retained("t", 5, node="gw2"), retained("gone", 6, b"", node="gw2"))
    await first.append(retained("t", 3), retained("gone", 4))
    await eventually(
        lambda: in_log(cluster, "t") == [(5, False), (3, False), (5, False)], "the log is repaired"
    )
    await eventually(
        lambda: in_log(cluster, "gone") == [(6, True), (4, False), (6, True)], "the log is repaired"
    )
    for node in (first, other):
        await node.caught_up()
        assert (node.held("t"), node.held("gone")) == (5, None)
    assert (first.counters.retained_put_right, other.counters.retained_put_right) == (2, 0)


async def test_a_gateway_that_starts_repairs_what_it_finds(cluster: Cluster, start: Starting) -> None:
    first = await start("gw1")
    await first.append(retained("t", 5, node="away"), retained("t", 3, node="away"), retained("u", 1))
    assert in_log(cluster, "t") == [(5, False), (3, False)]
    await start("gw2")
    await eventually(
        lambda: in_log(cluster, "t") == [(5, False), (3, False), (5, False)], "the log is repaired"
    )
    assert in_log(cluster, "u") == [(1, False)]


async def test_an_expired_message_gets_a_tombstone(cluster: Cluster, start: Starting) -> None:
    writing = await start("gw1")
    await writing.append(
        retained("mine", 1, expired_s=-0.2),
        retained("of another", 2, node="gw2", expired_s=-0.2),
        retained("long ago", 3, node="away", expired_s=100),
    )
    await eventually(lambda: in_log(cluster, "mine") == [(1, False), (1, True)], "the log is repaired")
    await eventually(lambda: len(writing.service.view) == 0, "the other one expires, too")
    assert in_log(cluster, "of another") == [(2, False)]
    await eventually(lambda: in_log(cluster, "long ago") == [(3, False), (3, True)], "the log is repaired")
    await start("gw3")
    assert in_log(cluster, "of another") == [(2, False)]  # clocks differ


@pytest.mark.parametrize("commits", [True, False])
async def test_the_barrier_waits_for_a_record_behind_an_open_transaction(cluster, start, commits):
    node = await start("gw1")
    producer = new_producer(cluster.kafka, {"transactional.id": cluster.topics.retained})
    producer.init_transactions(TIMEOUT)
    producer.begin_transaction()
    producer.produce(
        cluster.topics.retained, b"x", b"t", headers=retained_record.encode_headers(retained("t", 9))
    )
    producer.flush(TIMEOUT)
    queried, when_reached = asyncio.Event(), node.service._tail.when_reached

    def observed(*arguments):
        when_reached(*arguments)
        queried.set()

    node.service._tail.when_reached = observed
    appending = asyncio.create_task(node.append(retained("t", 5, node="gw2")))
    await queried.wait()
    assert not appending.done()
    (producer.commit_transaction if commits else producer.abort_transaction)(TIMEOUT)
    await appending
    assert node.held("t") == (9 if commits else 5)
    await node.caught_up()  # the log now ends with a marker
