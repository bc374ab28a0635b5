"""A cluster's Kafka topics under a prefix of the test's own, and gateways on it in the test's own event loop."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio

from admin.node.combined import Gateway
from admin.stack.gateway import MqttAddress
from coordinator.config import CoordinatorConfig
from coordinator.coordinator import Coordinator
from edge.gateway.remote_edge import create_edge
from edge.gateway.settings.config import GatewayConfig
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.topics import create_topics
from tests.new_topics import await_leaders


@dataclass(frozen=True)
class Cluster:
    """The Kafka address and topics of the components under test."""

    kafka: str
    topics: KafkaTopics


PARTITIONS = 2
"""Of most topics; publishes and delayed messages have 3. A coordinator starts a Kafka client for each."""
_POLL_TIMEOUT = (
    "coordinator.shares.applications.dispatcher._IDLE",
    "coordinator.delayed.scheduler._IDLE",
    "coordinator.sessions.owner._IDLE",
    "coordinator.shares.dispatcher._IDLE",
    "coordinator.intake.service._IDLE",
)
"""Poll intervals that delay a thread's shutdown; shortened because every test stops its gateways."""


def new_cluster(
    bootstrap: str, prefix: str, monkeypatch: pytest.MonkeyPatch, partitions: int = PARTITIONS
) -> Cluster:
    """Shared topics, for gateways that stop without delay."""
    for timeout in _POLL_TIMEOUT:
        monkeypatch.setattr(timeout, 0.1)
    # Tests stand in for the router, with source offsets that `tbmq.msg.all` never had.
    monkeypatch.setattr("coordinator.coordinator.check_offsets", lambda *_, **__: None)
    topics = KafkaTopics(prefix)
    created = topics.shared(3, PARTITIONS, *[partitions] * 4)
    create_topics(bootstrap, created, replication=1)
    await_leaders(bootstrap, created)
    SettingsLog(bootstrap, topics).write_version()
    return Cluster(bootstrap, topics)


Starting = Callable[..., Awaitable[tuple[Gateway, MqttAddress]]]
"""Starts a gateway: node id, and more of its configuration."""


@asynccontextmanager
async def running_nodes(cluster: Cluster, folder: Path) -> AsyncIterator[Starting]:
    """Start gateways, which are stopped at the block's end."""
    started: list[Gateway] = []

    async def start_one(node: str, role: str = "combined", on_fatal=None, **fields: Any):
        """An edge needs a running gateway or coordinator. A coordinator has no address."""
        store = None if role == "edge" else f"sqlite:///{folder}/store.db"
        settings = {
            "node": node,
            "kafka": cluster.kafka,
            "topic_prefix": cluster.topics.prefix,
            "store": store,
        } | fields
        if role == "coordinator":
            started_node = Coordinator(CoordinatorConfig(**settings), on_fatal)
        else:
            config = GatewayConfig(role=role, **{"port": 0} | settings)
            started_node = (create_edge if role == "edge" else Gateway)(config, on_fatal)
        started.append(started_node)
        address = await started_node.start()
        return started_node, address and MqttAddress(node, *address)

    try:
        yield start_one
    finally:
        await asyncio.gather(
            *(node.stop() for node in started if not isinstance(node, Gateway | Coordinator))
        )
        await asyncio.gather(*(gateway.stop() for gateway in started))


@pytest.fixture
def cluster(kafka, unique, monkeypatch, request) -> Cluster:
    """A cluster for one test; a parameter gives another number of partitions."""
    return new_cluster(kafka.bootstrap, unique("gateway"), monkeypatch, getattr(request, "param", PARTITIONS))


@pytest.fixture
async def start(cluster: Cluster, tmp_path: Path) -> AsyncIterator[Starting]:
    """Start gateways, which are stopped at the test's end."""
    async with running_nodes(cluster, tmp_path) as start:
        yield start


@pytest.mark.asyncio(loop_scope="class")
class SharedGateways:
    """A base for tests that leave their gateways intact and use unique names, so that one pair serves them all."""

    @pytest.fixture(scope="class")
    @classmethod
    def cluster(cls, kafka, unique):
        with pytest.MonkeyPatch.context() as monkeypatch:
            yield new_cluster(kafka.bootstrap, unique("gateway"), monkeypatch)

    @pytest_asyncio.fixture(scope="class", loop_scope="class")
    @classmethod
    async def two(cls, cluster, tmp_path_factory):
        """The addresses of `gw1` and `gw2`."""
        async with running_nodes(cluster, tmp_path_factory.mktemp("gateways")) as start:
            starting = (start(node, application_clients="app.*") for node in ("gw1", "gw2"))
            yield tuple(address for _, address in await asyncio.gather(*starting))
