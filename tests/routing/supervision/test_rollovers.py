"""When the supervisor rolls over, and how much the two generations route twice. Queries and Kafka are fakes."""

from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest
from pyspark.errors import PySparkException

from routing.hooks.configuration import HooksConfiguration
from routing.supervision import announcer
from routing.supervision.overlap import PreparedQuery
from routing.supervision.planning import BACKLOG_RECORDS
from routing.supervision.supervisor import PROOF_RECORDS, SECONDS_TO_PASS, Supervisor
from tests.routing.fake_cluster import APP, TOPICS, FakeCluster

INTERVALS = 20


class Router:
    """Runs for a number of intervals. Each proof finds everything routed."""

    def __init__(self, monkeypatch, path):
        self.cluster, self.events, self.polls = FakeCluster(monkeypatch), [], 0
        self.after_first_start = self.while_building = self.when_starting = lambda: None
        self.barrier = MagicMock(passed=self.passed, answering=set(), later_markers=0)
        monkeypatch.setattr("routing.supervision.supervisor.DrainBarrier", lambda *_: self.barrier)
        monkeypatch.setattr("routing.supervision.supervisor.BACK_OFF_SECONDS", 0)
        monkeypatch.setattr("routing.supervision.planning.STALE_RECORDS", float("inf"))
        monkeypatch.setattr(announcer, "create_hooked_topic", lambda *_: None)
        monkeypatch.setattr(announcer, "announce_transformations", self.announce)
        self.supervisor = Supervisor(self.prepare, lambda: None, "unused:9092", TOPICS, path, 1e-9, path)

    def announce(self, _kafka, _topics, digest):
        self.events.append(f"announce {digest!r}")

    def passed(self, _generation, _seconds):
        return self.cluster.ends()

    def prepare(self, plan):
        if self.events:
            self.while_building()
        return PreparedQuery(
            lambda: self.start(plan), lambda proven: self.events.append(f"skip to {proven[0]}")
        )

    def start(self, plan):
        number = plan.generation.number
        self.when_starting()
        self.events.append(f"start {number}")
        if number == 1:
            self.after_first_start()
        return MagicMock(awaitTermination=self.poll, stop=lambda: self.events.append(f"stop {number}"))

    def poll(self, _seconds):
        self.polls += 1
        self.cluster.end += 10
        return self.polls > INTERVALS

    def change_routes(self):
        self.cluster.routes += 1

    def publish_much(self):
        self.cluster.end += PROOF_RECORDS


@pytest.fixture
def router(monkeypatch, tmp_path):
    return Router(monkeypatch, tmp_path)


def test_unchanged_routes_only_advance_the_position(router):
    router.supervisor.run()
    assert router.events == ["start 1", "stop 1"]
    assert router.cluster.position.generation.offsets == router.supervisor.stats.routed == {0: 1_200}


@pytest.mark.parametrize("cause", ["routes", "deleted topic", "backlog"])
def test_a_change_causes_one_rollover(router, cause):
    if cause == "routes":
        router.after_first_start = router.change_routes
    elif cause == "deleted topic":
        router.after_first_start = lambda: router.cluster.topics.pop(APP)
    else:
        router.cluster.end = BACKLOG_RECORDS + 1
    router.supervisor.run()
    assert router.events == ["start 1", "start 2", "stop 1", "stop 2"]


def test_hooks_with_lookups_are_reloaded_in_every_interval(router):
    router.supervisor.hooks = SimpleNamespace(
        poll=lambda: False, needs_reloads=True, failures=None, configuration=HooksConfiguration()
    )
    router.supervisor.run()
    assert router.supervisor.stats.rollovers == INTERVALS


@pytest.mark.parametrize(("has_had_hooks", "events"), [(False, []), (True, ["announce ''"])])
def test_a_router_without_hooks_ends_the_transformations_before_it_routes(router, has_had_hooks, events):
    if has_had_hooks:
        router.cluster.topics[TOPICS.hooked] = router.cluster.topics[APP]
    router.supervisor.run()
    assert router.events == [*events, "start 1", "stop 1"]


@pytest.mark.parametrize(
    ("has_traffic", "skips"), [(False, []), (True, ["skip to 3010", "skip to 3110", "skip to 3210"])]
)
def test_a_successor_that_is_writing_skips_what_is_routed_and_need_not_catch_up(router, has_traffic, skips):
    def stay_behind(number, _seconds):
        router.barrier.answering.add(number)
        router.cluster.end += 100

    router.after_first_start, router.barrier.is_live.side_effect = router.change_routes, stay_behind
    if has_traffic:
        router.while_building = router.publish_much
    router.supervisor.run()
    assert router.events == ["start 1", "start 2", *skips, "stop 1", "stop 2"]


def test_a_successor_that_writes_to_a_returned_topic_skips_nothing_and_catches_up(router):
    answers = [False, False, False, True]

    def catch_up(number, _seconds):
        router.barrier.answering.add(number)
        return answers.pop(0)

    replicas = router.cluster.topics.pop(APP)
    router.after_first_start = lambda: router.cluster.topics.update({APP: replicas})
    router.while_building, router.barrier.is_live.side_effect = router.publish_much, catch_up
    router.supervisor.run()
    assert (router.events, answers) == (["start 1", "start 2", "stop 1", "stop 2"], [])


def test_a_successor_without_task_slots_gets_its_predecessors(router, monkeypatch):
    monkeypatch.setattr("routing.supervision.overlap.SECONDS_TO_START", -1)
    router.after_first_start, router.barrier.is_live.return_value = router.change_routes, False
    router.supervisor.run()
    assert (router.events[:3], router.supervisor.cold_starts) == (["start 1", "start 2", "stop 1"], 2)


def test_the_query_is_restarted_if_two_never_fit(router, monkeypatch):
    def fail_beside_another():
        if router.events == ["start 1"]:
            raise PySparkException("no memory")

    monkeypatch.setattr("routing.supervision.supervisor.OVERDUE_SECONDS", 0)
    router.after_first_start, router.when_starting = router.change_routes, fail_beside_another
    router.supervisor.run()
    assert router.events[:3] == ["start 1", "stop 1", "start 4"]


def test_each_proof_of_a_generation_that_stays_behind_waits_longer(router):
    waits = []
    router.barrier.passed = lambda _generation, seconds: waits.append(seconds)
    router.supervisor.run()
    assert waits[0] == SECONDS_TO_PASS
    assert waits == sorted(set(waits))
    assert len(waits) == INTERVALS
