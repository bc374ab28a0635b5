"""Each dropped message counts once, whatever is routed again, and a delivered one never."""

from dataclasses import replace

import pytest

from routing.supervision.generations import Generation, Position
from sluicemq.contracts.drop_record import HOOK_FAILURE, MISSING_TOPIC, OVERSIZE, RETENTION, Drop
from sluicemq.contracts.routed_record import RULE_STRIDE, RULES
from tests.routing.fake_cluster import APP, HEALTHY, OFFLINE, TOPICS, FakeCluster
from tests.routing.supervision.test_planning import Router


class Dropping(Router):
    def report(self, reason, *offsets, target=APP, partition=0):
        for offset in offsets:
            self.metrics.drops.add(Drop(reason, partition, offset, target))

    def dropped(self, reason):
        name = "sluicemq_router_dropped_records_total"
        return self.metrics.registry.get_sample_value(name, {"reason": reason})


@pytest.fixture
def cluster(monkeypatch):
    return FakeCluster(monkeypatch)


@pytest.fixture
def router(cluster, tmp_path):
    cluster.position = Position(Generation(90, {0: 100}))
    return Dropping(tmp_path)


def lose_topic(cluster, router, *ends):
    del cluster.topics[APP]
    router.restart()
    for cluster.end in ends:
        router.is_outdated()


@pytest.mark.parametrize("reason", [MISSING_TOPIC, OVERSIZE, HOOK_FAILURE])
def test_what_rollovers_and_restarts_route_again_counts_once(cluster, router, reason):
    lose_topic(cluster, router, 1_000, 1_000)
    router.report(reason, 110, 110, 210)
    assert router.dropped(reason) == 0
    router.roll_over(200)
    router.report(reason, 210, 220)
    router.restart()
    router.report(reason, 210, 220, 310)
    router.commit(300)
    assert router.dropped(reason) == 3
    router.new_process()
    router.is_outdated()
    router.report(reason, 220, 310)  # the first from a router that warms up
    router.commit(400)
    assert router.dropped(reason) == 1


def test_a_router_that_was_a_standby_leaves_the_others_drops_to_it(cluster, router):
    router.report(OVERSIZE, 110, 510)
    cluster.position = Position(Generation(91, {0: 500}))
    router.restart()
    router.report(OVERSIZE, 510)
    router.commit(600)
    assert router.dropped(OVERSIZE) == 1


def test_an_oversize_message_counts_once_for_all_targets_and_a_rules_output_besides(router):
    router.report(OVERSIZE, 110)
    router.report(OVERSIZE, 110, target=TOPICS.persisted)
    router.report(OVERSIZE, 110, partition=RULES + RULE_STRIDE)
    router.report("from a later release", 110)
    router.commit(200)
    assert sum(router.metrics.drops.totals().values()) == router.dropped(OVERSIZE) == 2


@pytest.mark.parametrize(("proven", "lost"), [(1_500, 2), (None, 0)])
def test_what_a_returning_topic_gets_after_all_is_not_counted(cluster, router, proven, lost):
    lose_topic(cluster, router, 1_200, 1_300)
    router.report(MISSING_TOPIC, 110, 1_199, 1_200, 1_400)
    cluster.end, cluster.topics[APP] = 2_000, HEALTHY
    assert router.roll_over(proven).starts == {0: 1_200 if proven else 100}
    router.report(MISSING_TOPIC, 1_600)  # from the predecessor
    router.commit(2_000)
    assert router.dropped(MISSING_TOPIC) == lost


def test_nothing_counts_for_an_ended_session_or_an_offline_client(cluster, router):
    lose_topic(cluster, router, 1_000, 1_000)
    router.report(MISSING_TOPIC, 110)
    cluster.targets = {TOPICS.downlink("gone"), TOPICS.persisted}
    router.roll_over(200)
    assert router.dropped(MISSING_TOPIC) == 0
    plan = replace(router.plan, quarantine=frozenset([APP, TOPICS.of_drops().name, "of.a.rule"]))
    assert plan.lost_targets(TOPICS) == {TOPICS.persisted, "of.a.rule"}


def test_records_that_retention_deleted_count_once(cluster, router):
    cluster.topics[APP] = OFFLINE
    router.roll_over(200)
    router.commit(300)
    cluster.start = 500
    router.planner.succeed(router.plan, None)  # this successor never runs
    router.roll_over()
    assert router.dropped(RETENTION) == 300
    router.new_process()
    assert router.dropped(RETENTION) == 0


def test_a_query_that_reloads_its_table_restarts_to_report_a_missing_topic(cluster, router):
    assert not router.planner.has_uncovered_routes(router.plan)
    del cluster.topics[APP]
    router.is_outdated()
    assert router.planner.has_uncovered_routes(router.plan)
    router.restart()
    assert not router.planner.has_uncovered_routes(router.plan)


def test_an_unavailable_topic_for_reports_is_skipped(cluster, router):
    cluster.topics[TOPICS.of_drops().name] = OFFLINE
    assert router.is_outdated()
    router.roll_over()
    assert router.plan.skipped == {TOPICS.of_drops().name}
