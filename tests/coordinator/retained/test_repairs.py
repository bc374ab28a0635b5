"""Who repairs the retained log, and when."""

import pytest

from coordinator.retained import repairs
from sluicemq.contracts.publish_record import MessageProperties
from sluicemq.contracts.wall_clock import epoch_ms
from tests.coordinator.retained.fakes import FakeCoordinator, settle
from tests.links import FakeLink
from tests.live.peers import eventually


@pytest.fixture
async def here(monkeypatch):
    monkeypatch.setattr(repairs, "_DELAY", (0, 0))
    coordinator = FakeCoordinator()
    FakeLink(coordinator.services, node="edge", is_remote=True)
    return coordinator


def expiring_now():
    return MessageProperties(message_expiry=0, published_at_ms=epoch_ms())


@pytest.mark.parametrize(("node", "is_served"), [("c1", True), ("edge", True), ("gone", False), ("", False)])
async def test_a_stale_record_of_any_node_is_repaired(here, node, is_served):
    here.retain("t", 5)
    here.retain("t", 3, node=node)
    assert bool(here.appender.values) == is_served
    await settle()
    assert here.appender.values == [b"5"]


@pytest.mark.parametrize("last", [5, 6])
async def test_a_repair_or_newer_message_in_the_log_cancels_the_repair(here, last):
    for offset in (5, 3, last):
        here.retain("t", offset)
    await settle()
    assert here.appender.values == []


@pytest.mark.parametrize("node", ["c1", "edge", "gone", ""])
async def test_an_expired_message_of_any_node_gets_a_tombstone(here, node, monkeypatch):
    if node in ("gone", ""):
        monkeypatch.setattr(repairs, "_CLOCK_SKEW", 0.02)
    here.retain("t", 5, node=node, properties=expiring_now())
    await eventually(lambda: here.appender.values == [None], "the tombstone is written")


async def test_only_a_tombstone_cancels_the_tombstone(here):
    scheduled = here.service._updates._repairs._scheduled
    here.retain("t", 5, properties=expiring_now())
    await settle()
    here.retain("t", 5)
    assert list(scheduled) == ["t"]
    here.retain("t", 5, b"")
    assert (scheduled, here.appender.values) == ({}, [])


@pytest.mark.parametrize("offset", [-1, 1 << 64])
async def test_a_record_with_an_impossible_offset_is_skipped(here, offset):
    here.retain("t", offset)
    assert (len(here.service.view), here.counters.poison_records) == (0, 1)
