"""Where each query starts, and which topics it skips."""

from dataclasses import replace

import pytest

from routing.errors import CheckpointError
from routing.failures import Failure
from routing.supervision.generations import Generation, Position
from routing.supervision.metrics import RouterMetrics
from routing.supervision.planning import Planner, QueryPlan
from sluicemq.contracts.router_record import TableRequest
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io.metadata import Replicas
from tests.routing.fake_cluster import APP, HEALTHY, OFFLINE, TOPICS, FakeCluster, write_commit

DOWNLINK = TOPICS.downlink("gone")


class Router:
    def __init__(self, path):
        self.path = path
        self.new_process()

    def new_process(self):
        self.metrics = RouterMetrics()
        self.planner = Planner("unused:9092", TOPICS, self.path, self.path, self.metrics)
        self.plan = QueryPlan()
        return self.restart()

    def restart(self):
        self.plan = self.planner.restart(self.plan)
        return self.plan.generation

    def roll_over(self, proven=None):
        self.plan = self.planner.succeed(self.plan, proven and {0: proven})
        return self.plan.generation

    def is_outdated(self):
        return self.planner.is_outdated(self.plan)

    def commit(self, offset):
        write_commit(self.plan.checkpoint, offset)
        self.planner.save(self.plan)


@pytest.fixture(autouse=True)
def cluster(monkeypatch):
    return FakeCluster(monkeypatch)


@pytest.fixture
def router(cluster, tmp_path):
    cluster.position = Position(Generation(2, {0: 100}))
    return Router(tmp_path)


def test_a_producer_waits_longer_each_time_that_its_buffer_stayed_full(router):
    first, waits = router.plan.block_seconds, []
    for error in ("BufferExhaustedException", "BufferExhaustedException", "another"):
        router.planner.avoid(Failure(error))
        router.restart()
        waits.append(router.plan.block_seconds / first)
    assert waits == [2, 4, 1]


def test_a_restart_continues_after_the_last_commit_with_a_new_producer(cluster, router):
    router.commit(300)
    cluster.start = 200
    before = router.plan
    assert router.restart() == Generation(2, {0: 300}, topic_id="first")
    assert router.plan.producer_id != before.producer_id


def test_the_position_has_the_table_versions_of_the_oldest_running_query(cluster, router):
    cluster.versions = {0: 7}
    router.roll_over(200)
    assert cluster.position.table_versions == (0,)
    router.commit(300)
    assert Position.decode(cluster.position.encode()).table_versions == (7,)


def test_offsets_that_retention_has_deleted_are_skipped(cluster, router, caplog):
    router.commit(300)
    cluster.start = 500
    generation = router.new_process()
    assert (generation.number, generation.starts) == (2, {0: 500})
    assert "200 records" in caplog.text


@pytest.mark.parametrize(
    ("field", "value", "cause"), [("end", 200, "ends at 200"), ("topic_id", "new", "recreated")]
)
def test_a_checkpoint_of_another_log_is_rejected(cluster, router, field, value, cause):
    router.roll_over(150)
    router.commit(300)
    setattr(cluster, field, value)
    for _ in range(2):
        with pytest.raises(CheckpointError, match=cause):
            router.new_process()


@pytest.mark.parametrize("state", [OFFLINE, Replicas(1, 2)])
def test_an_unavailable_topic_keeps_its_offsets_until_it_has_its_backlog(cluster, router, state):
    producer = router.plan.producer_id
    router.roll_over(200)
    assert router.plan.producer_id == producer
    cluster.topics[APP] = state
    assert router.is_outdated()
    assert router.roll_over().paused == {APP: {0: 200}}
    assert router.plan.producer_id != producer
    assert router.roll_over(600).starts == {0: 600}
    assert router.new_process().paused == {APP: {0: 200}}
    assert not router.is_outdated()
    cluster.topics[APP] = HEALTHY
    assert router.is_outdated()
    resuming = router.roll_over(700)
    assert (resuming.starts, resuming.offsets, resuming.paused) == ({0: 200}, {0: 700}, {})
    assert router.new_process() == replace(resuming, number=resuming.number + 1)
    assert router.roll_over(800).starts == {0: 800}


def test_a_second_outage_during_the_backlog_loses_none_of_it(cluster, router):
    cluster.topics[APP] = OFFLINE
    router.roll_over()
    cluster.topics[APP] = HEALTHY
    router.roll_over(700)
    router.commit(300)
    cluster.topics[APP] = OFFLINE
    generation = router.restart()
    assert (generation.starts, generation.paused) == ({0: 700}, {APP: {0: 300}})


@pytest.mark.parametrize(
    ("source", "target"), [(HEALTHY, Replicas(2, 3)), (HEALTHY, Replicas(1, 1)), (OFFLINE, OFFLINE)]
)
def test_a_writable_topic_or_an_outage_of_the_cluster_pauses_nothing(cluster, router, source, target):
    cluster.topics = {TOPICS.publishes: source, APP: target}
    assert not router.is_outdated()


def test_a_short_outage_pauses_nothing(cluster, router, monkeypatch):
    monkeypatch.setattr("routing.supervision.target_watch.GRACE_SECONDS", 3_600)
    cluster.topics[APP] = OFFLINE
    assert not router.is_outdated()


@pytest.mark.parametrize("replace_query", [Router.restart, Router.roll_over])
@pytest.mark.parametrize(("ends", "start"), [((), 900), ((1_100, 1_200, 1_300), 1_200)])
def test_a_recreated_topic_resumes_from_the_second_last_check_that_missed_it(
    cluster, router, replace_query, ends, start
):
    del cluster.topics[APP]
    router.roll_over(900)
    for cluster.end in ends:
        assert not router.is_outdated()
    cluster.end, cluster.topics[APP] = 2_000, HEALTHY
    router.commit(2_000)
    assert router.is_outdated()
    assert replace_query(router).resumed == {APP: {0: start}}
    assert not router.is_outdated()


def test_the_position_does_not_pass_the_backlog_of_a_recreated_topic(cluster, router):
    del cluster.topics[APP]
    router.roll_over(200)
    router.commit(300)
    cluster.topics[APP] = HEALTHY
    router.commit(900)
    assert router.new_process().starts == {0: 300}


@pytest.mark.parametrize("target", [TOPICS.persisted, TOPICS.shares, DOWNLINK, APP])
def test_a_recreated_target_gets_its_backlog_although_a_rollover_fails(cluster, router, target):
    cluster.targets = {target}
    cluster.topics.pop(target, None)
    router.roll_over(1_000)
    assert router.planner.is_current(router.plan)
    cluster.end, cluster.topics[target] = 2_000, HEALTHY
    router.planner.succeed(router.plan, {0: 1_500})  # this successor never runs
    assert not router.planner.is_current(router.plan)
    assert router.is_outdated()
    router.commit(1_800)
    assert cluster.position.generation.starts == {0: 1_000}
    assert router.roll_over(2_000).resumed == {target: {0: 1_000}}


def test_a_downlink_that_never_existed_is_skipped_without_an_alarm(cluster, router):
    cluster.targets.add(DOWNLINK)
    router.new_process()
    assert (router.plan.skipped, router.plan.quarantine) == ({DOWNLINK}, set())


def test_a_removed_downlink_is_skipped_from_before_its_deletion_until_it_returns(cluster, router):
    cluster.topics[DOWNLINK], cluster.removed[DOWNLINK] = HEALTHY, epoch_ms() + 600_000
    assert router.is_outdated()
    assert router.roll_over(500).paused == {DOWNLINK: {0: 500}}
    assert not router.is_outdated()
    del cluster.topics[DOWNLINK]
    cluster.removed[DOWNLINK] = epoch_ms() - 1
    assert router.is_outdated()
    assert not router.roll_over(1_000).paused
    router.new_process()
    assert (router.plan.skipped, router.plan.quarantine) == ({DOWNLINK}, set())
    cluster.end, cluster.topics[DOWNLINK] = 2_000, HEALTHY
    assert router.is_outdated()
    assert (router.roll_over(2_000).resumed, router.plan.skipped) == ({DOWNLINK: {0: 1_000}}, set())


def test_an_abandoned_removal_loses_nothing(cluster, router):
    cluster.topics[DOWNLINK], cluster.removed[DOWNLINK] = HEALTHY, epoch_ms() + 600_000
    router.roll_over(500)
    cluster.removed[DOWNLINK] = epoch_ms() - 1
    assert router.is_outdated()
    assert router.roll_over(900).resumed == {DOWNLINK: {0: 500}}


@pytest.mark.parametrize(
    ("changes", "when_rested", "when_resting"), [(9_999, 0, 0), (10_000, 1, 0), (20_000, 1, 1)]
)
def test_a_storm_of_subscriptions_cuts_the_rest_short(router, cluster, changes, when_rested, when_resting):
    cluster.end = changes
    assert router.planner.is_table_stale(is_resting=False) == when_rested
    assert router.planner.is_table_stale(is_resting=True) == when_resting


def test_a_request_for_a_table_causes_one_rollover_even_during_the_rest(router, cluster):
    cluster.table_request = TableRequest((8,))
    assert router.planner.is_table_stale(is_resting=True)
    cluster.versions = {0: 8}
    router.roll_over()
    assert not router.planner.is_table_stale(is_resting=False)
    cluster.table_request = TableRequest((cluster.end + 1, 5))  # No table of this log could satisfy it.
    assert not router.planner.is_table_stale(is_resting=False)
