"""Session owners and share dispatchers while a broker is frozen. The test writes what the router would."""

import asyncio
import logging
import signal
from contextlib import AsyncExitStack

import pytest

from admin.node.combined import Gateway
from admin.stack.gateway import MqttAddress
from edge.gateway.settings.config import GatewayConfig
from sluicemq.contracts.consumer_groups import sessions_group
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io import NewTopic
from sluicemq.kafka_io.clients import new_admin, new_producer
from sluicemq.kafka_io.groups.members import GroupDescriber
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.topics import create_topics
from sluicemq.kafka_io.transactions import fencing_producer
from tests.coordinator.sessions.test_cluster import join
from tests.coordinator.shares.test_dispatcher import GROUP, Members

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

log = logging.getLogger(__name__)


class Deployment:
    def __init__(self, brokers, topics, stack):
        self.brokers, self.topics, self.stack = brokers, topics, stack
        self.kafka, self.members, self.written = brokers.connection, Members(), 0
        create_topics(self.kafka, topics.shared(1, 1, 2, 1, 1, 1), replication=3)
        SettingsLog(self.kafka, topics).write_version()
        self._producer = new_producer(self.kafka)

    async def start(self, *nodes):
        """Start gateways, each with one member of the share group."""
        shared = {"kafka": self.kafka.bootstrap, "kafka_config": self.kafka.config_file, "port": 0}
        gateways = [Gateway(GatewayConfig(node=n, topic_prefix=self.topics.prefix, **shared)) for n in nodes]
        self.stack.push_async_callback(lambda: asyncio.gather(*(gateway.stop() for gateway in gateways)))
        listening = await asyncio.gather(*(gateway.start() for gateway in gateways))
        addresses = [MqttAddress(node, *address) for node, address in zip(nodes, listening, strict=True)]
        self.connected = [
            await self.stack.enter_async_context(self.members.member(address, node, persistent=False))
            for node, address in zip(nodes, addresses, strict=True)
        ]
        await self.deliver(4)
        return addresses

    def freeze(self, broker):
        log.info("Freezing broker %d", broker)
        self.brokers.signal(broker, signal.SIGSTOP)
        self.stack.push_async_callback(asyncio.to_thread, self.brokers.wait_in_sync)
        self.stack.callback(self.brokers.signal, broker, signal.SIGCONT)

    async def deliver(self, count, qos=1):
        """Write messages for the group, and check that each arrives once."""
        numbers = range(self.written, self.written + count)
        self.written += count
        for number in numbers:
            headers = {"qos": str(qos), "topic": "t", "id": f"0:{number}", "filter": GROUP}
            self._producer.produce(self.topics.shares, str(number), GROUP, headers=headers)
        assert await asyncio.to_thread(self._producer.flush, 90) == 0
        log.info("Acknowledged")
        assert sorted(map(int, await self.members.take(count))) == list(numbers)
        log.info("Delivered")


@pytest.fixture
async def deployment(secured_cluster, unique):
    async with AsyncExitStack() as stack:
        yield Deployment(secured_cluster, KafkaTopics(unique("groups")), stack)


async def test_a_frozen_coordinator_costs_no_gateway_its_clients(deployment, caplog):
    addresses = await deployment.start("gw1", "gw2")
    describer = GroupDescriber(
        deployment.kafka, sessions_group(deployment.topics.prefix), deployment.topics.session_requests
    )
    while (group := await asyncio.to_thread(describer.describe)) is None:
        continue
    deployment.freeze(group.coordinator)
    await deployment.deliver(4)
    await asyncio.gather(*(join(addresses[number % 2], f"new{number}") for number in range(8)))
    log.info("Connected")
    await deployment.deliver(4)
    assert not any(member.serving.done() for member in deployment.connected)
    assert "is lost" not in caplog.text


async def test_a_node_whose_topics_are_offline_stops_no_other(deployment, caplog):
    admin = new_admin(deployment.kafka)
    unreplicated = [
        NewTopic(topic.name, 1, replica_assignment=[[3]]) for topic in deployment.topics.of_node("gw2")
    ]
    for created in admin.create_topics(unreplicated).values():
        created.result()
    healthy, offline = await deployment.start("gw1", "gw2")
    # The worst moment: a transaction under the dispatcher's id has already written to that node.
    caught = await asyncio.to_thread(fencing_producer, deployment.kafka, f"{deployment.topics.shares}-0")
    caught.begin_transaction()
    caught.produce(deployment.topics.share_downlink("gw2"), b"never committed")
    assert await asyncio.to_thread(caught.flush, 60) == 0
    deployment.freeze(3)
    waiting = [asyncio.create_task(join(offline, f"waiting{number}")) for number in range(4)]
    await deployment.deliver(4, qos=2)
    await asyncio.gather(*(join(healthy, f"new{number}") for number in range(8)))
    log.info("Connected")
    assert not any(member.serving.done() for member in deployment.connected)
    assert "spare id" in caplog.text
    for task in waiting:
        task.cancel()
    await asyncio.gather(*waiting, return_exceptions=True)
