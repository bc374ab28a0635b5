"""The election on a simulated log."""

import itertools
import threading
from concurrent.futures import Future

import pytest

from routing.supervision.election import (
    CAUTIOUS_TICKS,
    CONTEST_TICKS,
    GRACE_TICKS,
    SILENT_TICKS,
    STEADY_TICKS,
    TICK_SECONDS,
    Election,
)
from routing.supervision.role import RouterRole
from routing.supervision.router_stats import RouterStats


class Log:
    def __init__(self):
        self.records, self.read_to, self.now = [], {}, 0.0

    def run(self, ticks, *routers):
        """The other routers are frozen meanwhile."""
        for _ in range(ticks):
            self.now += TICK_SECONDS
            start = len(self.records)
            self.records += [router.heartbeat() for router in routers]
            for router in routers:
                for offset in range(self.read_to.get(router, start), len(self.records)):
                    router.observe(self.records[offset], offset, self.now)
                self.read_to[router] = len(self.records)
        return [router.is_won for router in routers]


@pytest.fixture
def pair():
    log, active, standby = Log(), Election(), Election()
    assert log.run(SILENT_TICKS, active) == [True]
    active.is_caught_up = True
    assert log.run(100, active, standby) == [True, False]
    return log, active, standby


@pytest.mark.parametrize("caught_up", list(itertools.product([False, True], repeat=3)))
def test_one_of_simultaneous_claims_wins(caught_up):
    log, routers = Log(), [Election() for _ in caught_up]
    for router, is_caught_up in zip(routers, caught_up, strict=True):
        router.is_caught_up = is_caught_up
    result = log.run(SILENT_TICKS + CONTEST_TICKS + 2, *routers)
    assert sum(result) == 1
    assert log.run(100, *routers) == result


@pytest.mark.parametrize("event", ["successor catches up", "predecessor is fenced", None])
def test_a_router_that_resumes_steps_down_unless_its_successor_never_catches_up(pair, event):
    log, active, standby = pair
    assert log.run(SILENT_TICKS, standby) == [True]
    assert log.run(CONTEST_TICKS // 2, active, standby) == [True, True]
    standby.is_caught_up = event == "successor catches up"
    active.is_caught_up = event != "predecessor is fenced"
    assert log.run(CONTEST_TICKS, active, standby) == [not event, bool(event)]


def test_a_wrong_suspicion_is_not_repeated_for_a_while(pair):
    log, first, second = pair
    log.run(SILENT_TICKS, second)
    log.run(5, first, second)
    second.is_caught_up = True
    assert log.run(100, first, second) == [False, True]
    assert log.run(SILENT_TICKS + 2, first) == [False]
    log.run(CAUTIOUS_TICKS, first, second)
    assert log.run(SILENT_TICKS, first) == [True]


@pytest.mark.parametrize("reason", ["is_leaving", "is_failing", "is_stuck"])
def test_a_yielding_router_stays_active_until_its_successor_has_caught_up(pair, reason):
    log, active, standby = pair
    setattr(active, reason, True)
    assert log.run(2, active, standby) == log.run(100, active, standby) == [True, True]
    standby.is_caught_up = True
    assert log.run(2, active, standby) == [False, True]


def test_a_kafka_outage_changes_no_role(pair):
    log, active, standby = pair
    log.run(1_000)
    active.is_stuck = active.is_failing = True
    assert log.run(GRACE_TICKS - 5, standby) == [False]  # it has reconnected first
    assert log.run(STEADY_TICKS // 2, active, standby) == [True, False]
    assert log.run(SILENT_TICKS, standby) == [True]  # the grace period is over


@pytest.mark.parametrize("returns", [True, False])
def test_after_a_kafka_outage_the_standby_routes_during_the_grace_period(pair, returns):
    log, active, standby = pair
    role = RouterRole(standby, RouterStats(), announce=bool)
    role.warmed_up()
    log.run(40)
    log.run(SILENT_TICKS // 2, standby)
    assert role.is_superseded
    assert log.run(SILENT_TICKS // 2, standby) == [False]
    role.stand_by(pytest.fail, poll=pytest.fail)
    assert not role.is_over
    log.run(GRACE_TICKS, standby, *[active] * returns)
    assert (role.is_over, standby.is_won) == (returns, not returns)


def test_a_takeover_does_not_wait_for_a_table_refresh(pair, monkeypatch):
    log, _, standby = pair
    monkeypatch.setattr("routing.supervision.role.KEEP_WARM_SECONDS", 0)
    role = RouterRole(standby, RouterStats(), announce=bool)
    has_taken_over, was_first = threading.Event(), Future()

    def keep_warm():
        log.run(GRACE_TICKS, standby)
        was_first.set_result(has_taken_over.wait(10))

    role.warmed_up()
    role.stand_by(keep_warm)
    has_taken_over.set()
    assert was_first.result()
    assert standby.is_won


def test_a_starved_standby_waits_longer_but_not_forever(pair):
    log, _, standby = pair
    results = []
    for _ in range(GRACE_TICKS):
        log.run(10)
        results += log.run(1, standby)
    assert (results[2 * SILENT_TICKS], results[-1]) == (False, True)


def test_a_dead_or_stopping_standby_is_no_successor(pair):
    log, active, standby = pair
    assert active.has_successor
    log.run(SILENT_TICKS, active)
    assert not active.has_successor
    active.is_leaving = standby.is_leaving = True
    assert log.run(2, active, standby) == [True, False]
    assert not active.has_successor


def run_slowly(log, round_trip, rounds, *routers):
    """Each router's heartbeats of one round trip are written, and read, together. The others are dead."""
    for number in range(rounds):
        start = len(log.records)
        for router in routers if number % 2 else reversed(routers):
            log.records += [router.heartbeat()] * round(round_trip / TICK_SECONDS)
        log.now += round_trip
        for router in routers:
            for offset in range(start, len(log.records)):
                router.observe(log.records[offset], offset, log.now)
        yield [router.is_won for router in routers]


@pytest.mark.parametrize("round_trip", [0.75, 1.0, 2.1])
def test_a_slow_kafka_changes_no_role_but_a_dead_router_is_still_replaced(pair, round_trip):
    log, active, standby = pair
    for roles in run_slowly(log, round_trip, 50, active, standby, Election()):
        assert roles == [True, False, False]
        assert standby.hears_active_router
    assert [True] in run_slowly(log, round_trip, GRACE_TICKS // 3, standby)
