"""A connected client that falls behind continues from the log, whatever the store has."""

import asyncio
import threading
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from coordinator.forwarding.group import ForwarderRole
from sluicemq.kafka_io import KafkaException
from sluicemq.stores import open_store
from sluicemq.stores.errors import StoreUnavailableError
from sluicemq.stores.port import Limits
from tests.coordinator.forwarding.harness import TOPICS, Edge


@pytest.mark.integration
@pytest.mark.parametrize("cause", ["move", "stall"])
async def test_the_stores_limit_does_not_apply(world, tmp_path, cause):
    world.store.close()
    world.store = open_store(f"sqlite:///{tmp_path}/store.db", limits=Limits(messages=50))
    world.move_partition()
    edge, expected = Edge(world, max_queued=50), []
    await edge.connect()
    world.held.add(edge.downlink)
    if cause == "move":
        world.close()
    for _ in range(10):
        expected += world.route(20)
        await world.run()
        world.sink()
    world.held.clear()
    if cause == "move":
        world.add_forwarder()
    assert await edge.drain() == expected


@pytest.mark.parametrize("backlog", [0, 30])
@pytest.mark.parametrize("deleted", [1, 35, 60])
@pytest.mark.parametrize("max_queued", [10, 1_000])
async def test_what_retention_has_deleted_comes_from_the_store(world, backlog, deleted, max_queued):
    edge = Edge(world, max_queued=max_queued, max_bytes=100_000)
    expected = world.route(backlog, padding=30_000)
    world.sink()
    await edge.connect(receive_maximum=1)
    expected += world.route(60, padding=30_000)
    await world.run()
    world.sink()
    world.log_start = backlog + deleted
    world.route(2, first=backlog + 58)  # The router repeats them.
    expected += world.route(3)
    assert await edge.drain() == expected


async def test_a_small_queue_reads_each_part_of_a_long_backlog_about_once(world):
    expected = world.route(300, padding=30_000)
    world.move_partition(has_store=False)
    edge = Edge(world, max_queued=3, max_bytes=100_000)
    await edge.connect()
    assert await edge.drain() == expected
    assert world.reread <= 3 * len(world.log)


async def test_a_move_during_a_store_outage(world, edge):
    await edge.connect()
    world.store.backlogs = Mock(side_effect=StoreUnavailableError("store", "down"))
    missed = world.route(3)
    world.move_partition(has_store=False)
    assert await edge.drain() == missed
    assert world.route(3) == await edge.drain()


@pytest.mark.parametrize("is_silent", [True, False])
async def test_a_takeover_without_the_store_starts_at_the_end(monkeypatch, is_silent):
    monkeypatch.setattr("coordinator.forwarding.group._STORE_TIMEOUT", 0 if is_silent else 60)
    over, store = threading.Event(), Mock()
    store.partition_position.side_effect = (
        (lambda _: over.wait(60)) if is_silent else StoreUnavailableError("store", "down")
    )
    role = ForwarderRole(Mock(kafka="unused", topics=TOPICS, session_timeout_ms=6_000), store, Mock())
    tenure = role.load(SimpleNamespace(partition=0, offsets=SimpleNamespace(end=lambda *_: 7)))
    over.set()
    assert tenure.start.next_offset == 7


@pytest.mark.integration
@pytest.mark.parametrize("sunk", [0, 1_000])
@pytest.mark.parametrize("reconnects", [True, False])
async def test_late_duplicates_are_dropped_without_the_stores_state(world, edge, sunk, reconnects):
    await edge.connect()
    assert world.route(5) == await edge.drain()
    world.route(1, client_id="d")
    world.sink(sunk)
    if reconnects:
        await edge.disconnect()
        world.move_partition(has_store=False)
        await edge.connect()
    world.route(5, first=0)
    world.move_partition(has_store=False)
    assert await edge.drain() == []
    assert world.route(6, first=0)[5:] == await edge.drain()  # so far, only "d" had the last one


async def test_idle_clients_share_one_short_read(world, edge, monkeypatch):
    monkeypatch.setattr("coordinator.forwarding.stream._STALE_OFFSETS", 100)
    monkeypatch.setattr("coordinator.forwarding.stream._STALE_SECONDS", 0)
    for number in range(20):
        edge.open(client_id=f"idle{number}")
    await edge.connect()
    world.route(500, client_id="elsewhere")
    await world.run()
    world.forwarders[0].tick(asyncio.get_running_loop().time())
    await world.run()
    missed = world.route(10)
    world.move_partition()
    operations = world.store.operations
    assert await edge.drain() == missed
    assert (world.reread, world.store.operations) == (10, operations)


async def test_a_client_that_did_not_fit_in_the_last_page_keeps_its_position(world, edge):
    edge.open(client_id="d")
    await edge.connect()
    world.held.add(edge.downlink)
    world.route(1, client_id="d", padding=300_000)
    expected = world.route(1)
    await world.run()
    del world.in_transit[edge.downlink][1]
    world.held.clear()
    world.move_partition()
    assert await edge.drain() == expected


async def test_a_client_that_is_far_behind_holds_up_no_other(world, edge, monkeypatch):
    monkeypatch.setattr("coordinator.forwarding.catch_up._SLICE", 5)
    far = Edge(world, "gw2")
    await far.connect(client_id="d")
    world.route(500, client_id="elsewhere")
    world.sink()
    await edge.connect()
    expected = world.route(3)
    world.move_partition()
    assert edge.acknowledge(await edge.next()) == expected
    assert 3 < world.reread < 500


async def test_a_failed_read_is_retried(world, edge, monkeypatch):
    monkeypatch.setattr("coordinator.forwarding.catch_up._RETRY", 0)
    await edge.connect()
    expected = world.route(3)
    world.move_partition()
    with monkeypatch.context() as patch:
        patch.setattr(world._ranges, "scan", Mock(side_effect=KafkaException("down")))
        assert await edge.drain() == []
    assert expected + world.route(3) == await edge.drain()
