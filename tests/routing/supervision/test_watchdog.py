"""I16: a hung router shows in its probes and its state record, and recovers or exits."""

import itertools
import time
from dataclasses import replace
from unittest.mock import MagicMock

import pytest

from routing.errors import QueryError
from routing.supervision.checks import REPORT_ROLLOVERS, liveness_checks, readiness_checks, reported_checks
from routing.supervision.generations import Generation
from routing.supervision.planning import QueryPlan
from routing.supervision.router_stats import STANDBY
from routing.supervision.status_reporter import describe
from routing.supervision.supervisor import Supervisor
from routing.supervision.watchdog import HUNG_CHECKS, STALL_SECONDS, START_SECONDS, STOP_SECONDS, Watchdog
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.sizing import DEFAULT_HEAP_MIB, heap_for_devices, routes_in_broadcast
from sluicemq.kafka_config.timeouts import RoundTrip
from sluicemq.kafka_io import KafkaError, KafkaException
from sluicemq.telemetry.health import Health


class Router:
    def __init__(self, path, monkeypatch):
        self.now, self.exits = 0.0, []
        self.barrier = MagicMock(**{"output_size.return_value": 7})
        monkeypatch.setattr("routing.supervision.watchdog.DrainBarrier", lambda *_: self.barrier)
        self.queues = MagicMock(**{"has_new_records.return_value": False})
        monkeypatch.setattr("routing.supervision.watchdog.QueueWatch", lambda *_: self.queues, raising=False)
        self.supervisor = Supervisor(None, None, "unused:9092", KafkaTopics(), path, query=object())
        self.watchdog = Watchdog(self.supervisor, self.exits.append, lambda: self.now)
        self.run(1, answers=True)

    def run(self, seconds, answers=False):
        self.barrier.probe.return_value = answers
        self.watchdog.check()
        self.now += seconds
        self.watchdog.check()

    def restart_query(self):
        self.supervisor.stall = None
        self.supervisor.cold_starts += 1

    def failing(self):
        """The failing checks of liveness, readiness and the state record."""
        both = self.supervisor, self.watchdog
        state = describe(self.supervisor, "realtime", Health.of(reported_checks(*both)))()
        return (
            list(Health.of(liveness_checks(self.watchdog)).failures()),
            list(Health.of(readiness_checks(*both)).failures()),
            [check.name for check in state.failing],
        )


@pytest.fixture
def router(tmp_path, monkeypatch):
    return Router(tmp_path, monkeypatch)


def test_a_stall_is_reported_until_a_restart_has_helped(router):
    assert router.failing() == ([], [], [])
    router.run(1)
    assert router.failing() == ([], ["routing"], [])
    router.run(STALL_SECONDS)
    assert router.supervisor.stall
    router.restart_query()
    router.run(STOP_SECONDS)
    assert router.failing() == (["progress"], ["routing"], ["routing"])
    router.run(1, answers=True)
    assert (router.failing(), router.exits) == (([], [], []), [])


def test_an_open_transaction_restarts_nothing(router):
    router.watchdog = Watchdog(
        router.supervisor, router.exits.append, lambda: router.now, is_held_back=lambda: True
    )
    router.run(START_SECONDS)
    assert (router.supervisor.stall, router.supervisor.election.is_stuck) == (None, False)


def test_a_query_that_does_not_stop_ends_the_process(router):
    router.run(STALL_SECONDS)
    router.run(STOP_SECONDS)
    assert "does not stop" in router.exits[0]


def test_a_restart_that_does_not_help_ends_the_process(router):
    router.run(STALL_SECONDS)
    router.restart_query()
    router.run(START_SECONDS)
    assert "did not help" in router.exits[0]


@pytest.mark.parametrize("cause", ["backlog", "kafka", "start"])
def test_other_delays_fail_readiness_only(router, cause):
    if cause == "backlog":
        router.barrier.output_size.side_effect = itertools.count()
    elif cause == "kafka":
        router.barrier.probe.side_effect = KafkaException(KafkaError(KafkaError._TIMED_OUT))
    else:
        router.restart_query()
    router.run(3 * STALL_SECONDS)
    assert router.failing()[:2] == ([], ["routing"])
    assert (router.supervisor.stall, router.exits) == (None, [])


def test_a_long_fan_out_is_no_stall(router):
    router.queues.has_new_records.return_value = True
    router.run(2 * START_SECONDS)
    assert (router.supervisor.election.is_stuck, router.supervisor.stall, router.exits) == (False, None, [])


def test_the_position_is_reported_from_the_second_failure_until_a_marker_passes(router):
    router.supervisor.plan = QueryPlan(generation=Generation(2, {0: 5}))
    for reported in ([], ["position"]):
        router.supervisor.stats.query_ended("it broke")
        assert router.failing()[2] == reported
    router.run(1, answers=True)
    assert router.failing() == ([], [], [])


def test_without_a_gateway_a_running_query_is_enough(router):
    router.barrier.has_node.return_value = False
    router.run(START_SECONDS)
    assert router.failing() == ([], [], [])
    router.supervisor.query = None
    assert router.failing() == ([], ["query"], [])


def test_paused_topics_and_failing_rollovers_are_reported(router):
    router.supervisor.plan = QueryPlan(generation=Generation(2, {0: 5}, paused={"app": {0: 1}}))
    for _ in range(REPORT_ROLLOVERS):
        router.supervisor.stats.rollover_failed("no memory")
    assert router.failing() == ([], [], ["targets", "rollover"])


@pytest.mark.parametrize(("cause", "is_stuck"), [("query", True), ("kafka", True), ("backlog", False)])
def test_a_standby_is_asked_to_take_over_long_before_a_restart(router, cause, is_stuck):
    if cause == "backlog":
        router.barrier.output_size.side_effect = itertools.count()
    elif cause == "kafka":
        router.barrier.probe.side_effect = KafkaException(KafkaError(KafkaError._TIMED_OUT))
    router.run(STALL_SECONDS / 4)
    assert (router.supervisor.election.is_stuck, router.supervisor.stall) == (is_stuck, None)
    router.supervisor.stats.enter(STANDBY)
    router.run(START_SECONDS)
    assert not router.supervisor.election.is_stuck


def test_a_standby_is_ready_only_with_heartbeats_and_exits_if_its_jvm_hangs(router):
    supervisor = router.supervisor
    supervisor.stats.enter(STANDBY)
    supervisor.query, supervisor.election.ticked_at = None, time.monotonic() + 3_600
    assert router.failing() == ([], [], [])
    supervisor.election.ticked_at -= 7_200
    assert router.failing() == ([], ["query"], ["routing"])
    watchdog = Watchdog(supervisor, router.exits.append, awaits_jvm=lambda: True)
    for _ in range(HUNG_CHECKS):
        assert not router.exits
        watchdog.check()
    assert "does not respond" in router.exits[0]


def test_a_slow_kafka_extends_the_limits(router, monkeypatch):
    monkeypatch.setattr(RoundTrip, "seconds", 2.1)
    router.run(STALL_SECONDS)
    assert (router.supervisor.election.is_stuck, router.supervisor.stall) == (False, None)
    router.run(START_SECONDS)
    assert router.supervisor.stall


@pytest.mark.parametrize(
    ("before", "seconds", "reported"),
    [("start", 120, []), ("start", 400, ["routing"])]
    + [(before, 120, ["routing"]) for before in ("routed", "standby", "failure")],
)
def test_only_a_starting_router_has_minutes_before_it_is_shown_as_failing(router, before, seconds, reported):
    router.watchdog, stats = Watchdog(router.supervisor, router.exits.append), router.supervisor.stats
    if before == "standby":
        stats.enter(STANDBY)
    elif before == "failure":
        stats.query_ended("no memory")
    router.run(1, answers=before == "routed")
    stats.activated(took_over=False)
    router.run(1)
    router.watchdog.routing = replace(router.watchdog.routing, since=time.time() - seconds)
    assert router.failing() == ([], ["routing"], reported)


def test_the_state_record_warns_while_drops_cannot_be_reported(router):
    router.supervisor.drop_log = MagicMock(error="cannot report to tbmq.sys.router.drops")
    assert router.failing() == ([], [], ["drops"])


def test_a_table_that_outgrows_the_heap_is_reported_with_a_size_that_is_enough(router):
    stats = router.supervisor.stats
    stats.heap_mib, stats.routes = DEFAULT_HEAP_MIB, 400_000
    assert router.failing() == ([], [], [])
    stats.routes = 600_000
    assert router.failing() == ([], [], ["memory"])
    assert "to 300,000" in reported_checks(router.supervisor, router.watchdog)["memory"]().reason
    stats.heap_mib = heap_for_devices(300_000)
    stats.routes = 4 * 300_000 + 1_000  # the applications' too
    assert router.failing() == ([], [], [])
    stats.routes, stats.is_out_of_memory = 1_000, True
    assert "to 600,000" in reported_checks(router.supervisor, router.watchdog)["memory"]().reason


def test_a_table_is_reported_long_before_spark_refuses_to_broadcast_it(router):
    stats = router.supervisor.stats
    stats.most_routes, stats.routes = routes_in_broadcast(8 << 30), 4 * 4_000_000
    assert router.failing() == ([], [], [])
    stats.routes = 4 * 5_000_000
    assert router.failing() == ([], [], ["broadcast"])


def test_one_rollover_without_memory_is_reported_until_another_succeeds(router, monkeypatch):
    supervisor = router.supervisor
    monkeypatch.setattr(supervisor, "_planner", MagicMock())
    error = QueryError("Caused by: java.lang.OutOfMemoryError: Java heap space")
    monkeypatch.setattr(supervisor, "_prove", MagicMock(side_effect=error))
    assert supervisor._roll_over(None, True, 1) is None
    assert router.failing() == ([], [], ["memory"])
    assert supervisor.metrics.registry.get_sample_value("sluicemq_router_out_of_memory") == 1
    supervisor.stats.rollover_ended({})
    assert router.failing() == ([], [], [])
