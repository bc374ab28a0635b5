"""The router's status reports."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from routing.supervision.generations import Generation
from routing.supervision.planning import QueryPlan
from routing.supervision.router_stats import RESTARTING, ROLLING_OVER, RUNNING, STARTING, RouterStats
from routing.supervision.status_reporter import describe
from routing.supervision.supervisor import Supervisor
from sluicemq.contracts.cluster_version import UNNUMBERED
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.topics import Shape
from sluicemq.kafka_config.errors import OtherVersionError
from sluicemq.kafka_io.version_check import require_version
from sluicemq.telemetry.health import Health
from tests.routing.fake_cluster import FakeCluster


def supervisor(folder: Path) -> Supervisor:
    return Supervisor(
        prepare=lambda _: pytest.fail("nothing is to be started"), started=lambda: None, kafka="127.0.0.1:1",
        topics=KafkaTopics(), snapshot_dir=folder, rollover_seconds=60.0,
    )  # fmt: skip


def test_rollovers_and_failures() -> None:
    stats = RouterStats()
    assert str(stats.state) == STARTING
    stats.query_started()
    assert stats.generation_started_at_ms > 0
    stats.enter(RUNNING)
    stats.rollover_began()
    states = [stats.state]
    stats.rollover_ended(None)
    assert states == [ROLLING_OVER]
    took = [stats.last_rollover_ms]
    assert (stats.state, stats.postponed_rollovers, stats.rollovers) == (RUNNING, 1, 0)
    stats.rollover_began()
    stats.rollover_ended({0: 5, 1: 6})
    assert (stats.rollovers, stats.routed) == (1, {0: 5, 1: 6})
    took.append(stats.last_rollover_ms)
    assert [ms is None for ms in took] == [True, False]
    stats.query_ended("it broke")
    assert (stats.state, stats.restarts, stats.last_failure) == (RESTARTING, 1, "it broke")
    assert stats.changed.is_set()


def test_spark_progress_updates_routed_offsets() -> None:
    stats = RouterStats()
    for nothing in (
        None,
        SimpleNamespace(sources=[]),
        SimpleNamespace(sources=[SimpleNamespace(endOffset=None)]),
    ):
        stats.progressed(nothing, "tbmq.msg.all")
    assert stats.routed == {}
    ends = SimpleNamespace(endOffset='{"tbmq.msg.all":{"1":7,"0":5}}')
    stats.progressed(SimpleNamespace(sources=[ends]), "tbmq.msg.all")
    assert stats.routed == {0: 5, 1: 7}


def test_the_state_record_describes_the_router(tmp_path: Path) -> None:
    router = supervisor(tmp_path)
    router.plan = QueryPlan(
        frozenset({Shape(1, (0,), False)}),
        frozenset({"b", "a"}),
        generation=Generation(4, {1: 8, 0: 9}),
        missing=frozenset({"a"}),
    )
    state = describe(router, "realtime", Health())()
    assert (state.state, state.trigger, state.rollover_seconds) == ("starting", "realtime", 60.0)
    assert (state.generation, state.shapes, state.quarantine, state.missing) == (4, 1, ("a", "b"), ("a",))
    assert state.routed == (9, 8)
    router.stats.routed = {0: 10, 1: 11}
    assert describe(router, "realtime", Health())().routed == (10, 11)


def test_another_version_is_fatal_and_reported_in_the_state(tmp_path, monkeypatch):
    FakeCluster(monkeypatch)
    router = supervisor(tmp_path)
    router.check_version = lambda: require_version(SimpleNamespace(version=UNNUMBERED))
    with pytest.raises(OtherVersionError):
        router.run()
    state = describe(router, "realtime", Health())()
    assert state.state == "failed"
    assert "sluicemq cluster upgrade" in (state.last_failure or "")
