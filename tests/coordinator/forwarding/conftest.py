"""A forwarded partition and an edge, without Kafka."""

import asyncio

import pytest

from sluicemq.stores import open_store
from tests.coordinator.forwarding.harness import Edge, World, run_inline


@pytest.fixture
async def world(tmp_path, monkeypatch):
    loop, errors = asyncio.get_running_loop(), []
    loop.set_exception_handler(lambda _, context: errors.append(context))
    monkeypatch.setattr(loop, "run_in_executor", run_inline)
    monkeypatch.setattr("coordinator.forwarding.partition._RETRY", 0)
    monkeypatch.setattr("coordinator.forwarding.budget._PAUSE", 0)
    world = World(open_store(f"sqlite:///{tmp_path}/store.db"))
    yield world
    world.close()
    world.store.close()
    assert errors == []


@pytest.fixture
async def edge(world):
    return Edge(world)
