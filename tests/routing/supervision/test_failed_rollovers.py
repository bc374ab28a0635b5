"""The supervisor with fake queries: a query that routes is stopped only when another can take over."""

import time
from unittest.mock import MagicMock

import pytest
from pyspark.errors import PySparkException

from routing.supervision.election import Election
from routing.supervision.overlap import PreparedQuery
from routing.supervision.supervisor import MAX_FAILURES, SECONDS_TO_PASS, Supervisor
from sluicemq.contracts.router_record import ROUTING, Heartbeat
from sluicemq.router_steps.columns.fences import FENCED
from tests.routing.fake_cluster import TOPICS, FakeCluster

FAILURES = MAX_FAILURES + 2


@pytest.fixture(autouse=True)
def cluster(monkeypatch):
    monkeypatch.setattr("routing.supervision.supervisor.BACK_OFF_SECONDS", 0)
    return FakeCluster(monkeypatch)


def running_query():
    return MagicMock(awaitTermination=lambda _: time.sleep(0.002))


def supervisor_of(start, path, rollover_seconds, **more):
    def prepare(plan):
        return PreparedQuery(lambda: start(plan))

    return Supervisor(prepare, lambda: None, "unused:9092", TOPICS, path, rollover_seconds, **more)


@pytest.mark.parametrize("step", ["survey", "start", "query"])
def test_the_old_generation_outlives_failed_rollovers(cluster, tmp_path, monkeypatch, step):
    first, failed, numbers = running_query(), [], []
    barrier = MagicMock(passed=lambda *_: {0: 500})
    monkeypatch.setattr("routing.supervision.supervisor.DrainBarrier", lambda *_: barrier)

    def start(plan):
        numbers.append(plan.generation.number)
        cluster.routes += 1
        if len(numbers) == 1:
            cluster.failing_surveys = 2 * FAILURES if step == "survey" else 0  # to compare, and to plan
            return first
        first.stop.assert_not_called()
        barrier.is_live.return_value = supervisor.stats.failed_rollovers == FAILURES
        if barrier.is_live():
            first.stop.side_effect = supervisor.stop
            return running_query()
        if step == "start":
            raise PySparkException("no table")
        failed.append(MagicMock(**{"awaitTermination.side_effect": PySparkException("no table")}))
        return failed[-1]

    supervisor = supervisor_of(start, tmp_path, 0.001)
    supervisor.run()
    stats = supervisor.stats
    assert (stats.restarts, stats.postponed_rollovers, stats.rollovers) == (0, FAILURES, 1)
    assert numbers == sorted(set(numbers))
    assert all(query.stop.called for query in failed)


def test_a_stalled_query_is_restarted(tmp_path):
    queries = []

    def start(_plan):
        if queries:
            queries[0].stop.assert_called_once()
            assert supervisor.stall is None
            supervisor.stop()
        else:
            supervisor.stall = "stalled"
        queries.append(running_query())
        return queries[-1]

    supervisor = supervisor_of(start, tmp_path, None)
    supervisor.run()
    assert (len(queries), supervisor.stats.last_failure) == (2, "stalled")


def test_many_new_subscriptions_bring_the_rollover_forward(cluster, tmp_path, monkeypatch):
    monkeypatch.setattr(
        "routing.supervision.supervisor.DrainBarrier", lambda *_: MagicMock(passed=lambda *_: {0: 500})
    )
    monkeypatch.setattr("routing.supervision.supervisor.REFRESH_SECONDS", 0)
    started_at = []

    def poll(_seconds):
        cluster.end += 1_000
        return len(started_at) == 2 or cluster.end > 20_000

    def start(_plan):
        started_at.append(cluster.end)
        cluster.routes += 1
        return MagicMock(awaitTermination=poll)

    supervisor_of(start, tmp_path, 3_600).run()
    assert started_at == [1_000, 10_000]


@pytest.mark.parametrize("outcome", ["late answer", "fence"])
def test_a_slow_warm_up_takes_one_query_and_one_marker(tmp_path, monkeypatch, outcome):
    """On a busy machine every answer is late, and the active router's next table can outdate this one."""
    election, queries, waits = Election(), [], []
    election.observe(Heartbeat("active", ROUTING, 0), 0, 0.0)

    def is_live(_generation, seconds):
        waits.append(seconds)
        assert len(waits) == 1
        if outcome == "fence":
            queries[0].awaitTermination = MagicMock(side_effect=PySparkException(f"{FENCED} 0:7"))
        return outcome == "late answer" and seconds > 3 * SECONDS_TO_PASS

    def start(_plan):
        assert not queries
        queries.append(running_query())
        return queries[0]

    monkeypatch.setattr("routing.supervision.supervisor.DrainBarrier", lambda *_: MagicMock(is_live=is_live))
    supervisor = supervisor_of(start, tmp_path, 60, election=election, keep_warm=pytest.fail)
    supervisor.role_changed = lambda is_active: is_active or supervisor.stop()
    supervisor.run()
    assert (queries[0].stop.called, supervisor.stats.restarts) == (True, 0)
