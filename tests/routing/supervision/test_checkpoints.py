"""Migrating a checkpoint folder of release 9f661f1."""

import pytest

from routing.errors import CheckpointError
from routing.job import Settings, start_query
from routing.supervision.checkpoints import position_on_disk
from routing.supervision.generations import FIRST, Generation, Position
from routing.supervision.metrics import RouterMetrics
from routing.supervision.planning import Planner, QueryPlan
from tests.routing.fake_cluster import TOPICS, FakeCluster, write_commit
from tests.routing.running import running_router


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "generation.json").write_text('{"number": 2, "offsets": {"0": 100}}')
    (tmp_path / "quarantine.json").write_text('["gone"]')
    write_commit(tmp_path / "2", 300)
    return tmp_path


def migrate(folder):
    Planner("unused:9092", TOPICS, folder, folder, RouterMetrics()).prepare(str(folder))


def test_a_checkpoint_is_migrated_only_while_kafka_has_no_position(folder, monkeypatch):
    cluster = FakeCluster(monkeypatch)
    migrate(folder / "absent")
    assert cluster.position is None
    migrate(folder)
    assert cluster.position == Position(Generation(2, {0: 300}), frozenset({"gone"}))
    cluster.position = newer = Position(Generation(1, {0: 400}))
    migrate(folder)
    assert cluster.position == newer


def test_a_checkpoint_of_another_log_is_rejected(folder, monkeypatch):
    cluster = FakeCluster(monkeypatch)
    cluster.end = 200
    with pytest.raises(CheckpointError, match=f"{folder} does not match"):
        migrate(folder)
    assert cluster.position is None


@pytest.mark.parametrize("content", ["", "null", 'v1\n{}\n{"tbmq.msg.all": {"0": 3'])
def test_damage_to_other_files_only_lengthens_the_replay(folder, content):
    for name in ("2/offsets/0", "quarantine.json"):
        (folder / name).write_text(content)
    assert position_on_disk(folder, TOPICS.publishes) == Position(Generation(2, {0: 100}))


@pytest.mark.parametrize("content", ["", "{", "[]", '{"number": 1}', '{"number": 1, "offsets": {"x": 1}}'])
def test_a_damaged_generation_file_is_named(folder, content):
    (folder / "generation.json").write_text(content)
    with pytest.raises(CheckpointError, match=r"generation\.json"):
        position_on_disk(folder, TOPICS.publishes)


@pytest.mark.long
@pytest.mark.timeout(400)
def test_a_router_continues_after_sparks_commits_and_then_on_an_empty_disk(spark, broker, tmp_path):
    broker.create_nodes("n1")
    broker.subscribe("c1", "a", "n1")
    broker.publish("a", b"release")
    broker.flush()
    old = tmp_path / "upgraded" / "checkpoint"
    settings = Settings(broker.bootstrap, str(old), "available-now", 5, broker.topics, tmp_path)
    start_query(spark, settings, QueryPlan(generation=FIRST)).awaitTermination()
    (old / "generation.json").write_text('{"number": 1, "offsets": null}')
    for disk in ("upgraded", "empty"):
        broker.publish("a", disk.encode())
        broker.flush()
        with running_router(spark, broker, tmp_path / disk, "available-now") as router:
            router.wait()
        assert not router.supervisor.plan.checkpoint.exists()
    routed = [record.value for record in broker.records_so_far(broker.topics.downlink("n1"))]
    assert routed == [b"release", b"upgraded", b"empty"]
