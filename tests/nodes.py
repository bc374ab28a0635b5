"""A cluster's Kafka topics under a prefix of the test's own, and gateways on it in the test's own event loop."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from admin.node.combined import Gateway
from admin.stack.gateway import MqttAddress
from contracts.kafka_topics import KafkaTopics
from coordinator.config import CoordinatorConfig
from coordinator.coordinator import Coordinator
from edge.gateway.remote_edge import create_edge
from edge.gateway.settings.config import GatewayConfig
from kafkaio.topics import create_topics
from tests.new_topics import await_leaders


@dataclass(frozen=True)
class Cluster:
    """The Kafka address and topics of the components under test."""

    kafka: str
    topics: KafkaTopics


_POLL_TIMEOUT = (
    "coordinator.shares.applications.dispatcher._IDLE",
    "coordinator.delayed.scheduler._IDLE",
    "coordinator.sessions.owner._IDLE",
    "coordinator.shares.dispatcher._IDLE",
    "coordinator.intake.service._IDLE",
)
"""Poll intervals that delay a thread's shutdown; shortened because every test stops its gateways."""


@pytest.fixture
def cluster(kafka: object, unique: Callable[[str], str], monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """Shared topics with 3 and 2 partitions, for gateways that stop without delay."""
    for timeout in _POLL_TIMEOUT:
        monkeypatch.setattr(timeout, 0.05)
    # Tests stand in for the router, with source offsets that `tbmq.msg.all` never had.
    monkeypatch.setattr("coordinator.coordinator.check_offsets", lambda *_, **__: None)
    bootstrap = kafka.bootstrap  # type: ignore[attr-defined] # LiveKafka, which no module can import from a conftest
    topics = KafkaTopics(unique("gateway"))
    created = topics.shared(3, 2)
    create_topics(bootstrap, created, replication=1)
    await_leaders(bootstrap, created)
    return Cluster(bootstrap, topics)


Starting = Callable[..., Awaitable[tuple[Gateway, MqttAddress]]]
"""Starts a gateway: node id, and more of its configuration."""


@pytest.fixture
async def start(cluster: Cluster, tmp_path: Path) -> AsyncIterator[Starting]:
    """Start gateways, which are stopped at the test's end."""
    started: list[Gateway] = []

    async def start_one(node: str, role: str = "combined", on_fatal=None, **fields: Any):
        """An edge needs a running gateway or coordinator. A coordinator has no address."""
        store = None if role == "edge" else f"sqlite:///{tmp_path}/store.db"
        settings = {
            "node": node,
            "kafka": cluster.kafka,
            "topic_prefix": cluster.topics.prefix,
            "persistence_store": store,
        } | fields
        if role == "coordinator":
            one = Coordinator(CoordinatorConfig(**settings), on_fatal)
        else:
            config = GatewayConfig(role=role, **{"port": 0} | settings)
            one = (create_edge if role == "edge" else Gateway)(config, on_fatal)
        started.append(one)
        address = await one.start()
        return one, address and MqttAddress(node, *address)

    yield start_one
    await asyncio.gather(*(one.stop() for one in started if not isinstance(one, Gateway | Coordinator)))
    await asyncio.gather(*(gateway.stop() for gateway in started))
