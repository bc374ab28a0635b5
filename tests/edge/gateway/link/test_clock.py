"""What an edge makes of the coordinator's time."""

import asyncio
import time
from types import SimpleNamespace

import pytest

from edge.gateway.link import clock as clock_module
from edge.gateway.link.clock import ClusterClock
from sluicemq.contracts import wall_clock
from sluicemq.contracts.link.leases import ClusterInfo
from sluicemq.kafka_config.timeouts import RoundTrip
from tests.links import FakeLink

HOUR_MS = 3_600_000


@pytest.fixture(autouse=True)
def own_wall_clock(monkeypatch):
    monkeypatch.setattr(wall_clock, "_booted_at", None)


@pytest.fixture
def seconds(monkeypatch):
    """Both clocks of the edge, which only the test advances."""
    now = SimpleNamespace(value=1_000.0)
    monkeypatch.setattr(clock_module, "time", SimpleNamespace(monotonic=lambda: now.value))
    monkeypatch.setattr(wall_clock, "machine_ms", lambda: round(1_000 * now.value))
    return now


async def answer(clock, ahead_ms, on_its_way=lambda: None):
    link = FakeLink(is_remote=True)
    answered = clock.synchronize(link)
    on_its_way()
    [(_, deliver)] = link.unanswered
    deliver(ClusterInfo(True, 1, False, wall_clock.machine_ms() + ahead_ms))
    await answered
    await asyncio.sleep(0)


def near(ahead_ms):
    return pytest.approx(wall_clock.machine_ms() + ahead_ms, abs=60_000)


@pytest.mark.parametrize(("ahead_ms", "logged"), [(192 * HOUR_MS, "behind"), (-2 * HOUR_MS, "ahead of")])
async def test_a_wrong_clock_is_corrected_and_logged_once(caplog, ahead_ms, logged):
    clock = ClusterClock()
    assert clock.record_timestamp() == -1
    await answer(clock, ahead_ms)
    await answer(clock, ahead_ms)
    assert [clock.record_timestamp(), clock.epoch_ms(time.monotonic())] == [near(ahead_ms)] * 2
    assert caplog.text.count(f"{logged} the cluster's") == 1


async def test_a_clock_is_used_while_it_is_right(monkeypatch):
    await answer(ClusterClock(), 0)
    assert wall_clock.correction_ms() == 0
    machine_ms = wall_clock.machine_ms
    monkeypatch.setattr(wall_clock, "machine_ms", lambda: machine_ms() + HOUR_MS)
    assert wall_clock.epoch_ms() == near(-HOUR_MS)


async def test_only_the_first_of_the_late_answers_counts(monkeypatch):
    monkeypatch.setattr(clock_module, "_PROMPT", 0.0)
    monkeypatch.setattr(clock_module, "_QUICK", 0.0)
    kafka = RoundTrip(10)
    clock = ClusterClock(kafka)
    await answer(clock, HOUR_MS)
    await answer(clock, 2 * HOUR_MS)
    assert (clock.record_timestamp(), clock.epoch_ms(time.monotonic()), clock.is_due) == (
        near(HOUR_MS),
        0,
        True,
    )
    kafka.observe(2.1)  # on a slow Kafka they are not late
    await answer(clock, 2 * HOUR_MS)
    assert (clock.record_timestamp(), clock.is_due) == (near(2 * HOUR_MS), False)


async def test_the_edge_asks_until_an_answer_is_quick_and_keeps_the_best_meanwhile(seconds):
    clock = ClusterClock()

    async def error_ms(query_seconds, ahead_ms=0):
        await answer(clock, ahead_ms, lambda: setattr(seconds, "value", seconds.value + query_seconds))
        return clock.epoch_ms(seconds.value) - wall_clock.machine_ms() - ahead_ms

    assert (await error_ms(4), clock.is_due) == (4_000, True)
    assert (await error_ms(2), clock.is_due) == (2_000, True)
    assert (await error_ms(3), clock.is_due) == (2_000, True)
    assert (await error_ms(0.25), clock.is_due) == (250, False)
    assert (await error_ms(4), clock.is_due) == (250, True)
    assert await error_ms(3, HOUR_MS) == 3_000  # as after a suspend
    assert await error_ms(3, -HOUR_MS) == 3_000
