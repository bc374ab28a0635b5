"""Sink failures reach operators, with a mock Kafka and a fake Spark."""

import queue
import time
from contextlib import closing
from unittest.mock import MagicMock

import pytest

from admin.cluster.problems import problems
from admin.cluster.states import StateReader
from admin.stack.health_watch import watching_health
from admin.stack.sink import Sinks
from admin.stack.sink_announcement import announce_sinks
from sinks import job, running, status_reporter, supervision
from sinks.errors import BatchFailedError, SinkFailedError
from sinks.progress import Progress
from sinks.status_reporter import StatusReporter
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.errors import KafkaAccessError
from sluicemq.telemetry.health import Failure
from tests.sluicemq.kafka_io.mock_cluster import MockCluster
from tests.sluicemq.stores.servers import eventually

pytestmark = pytest.mark.integration

TOPICS = KafkaTopics()


@pytest.fixture
def cluster(monkeypatch):
    monkeypatch.setattr("sluicemq.kafka_io.state_reporter.INTERVAL_SECONDS", 0.5)
    with closing(MockCluster()) as cluster:
        cluster.create(TOPICS.states)
        cluster.create(TOPICS.persisted)
        yield cluster


@pytest.fixture
def session(monkeypatch):
    session = MagicMock()
    monkeypatch.setattr(running, "SparkSession", session)
    monkeypatch.setattr(running, "forwarding_sigterm", MagicMock())
    monkeypatch.setattr(running, "configure_logs", MagicMock())
    monkeypatch.setattr(running, "check_cluster", MagicMock())
    return session


def warnings(reader):
    return " ".join(problem.text for problem in problems(reader.view))


def test_a_crash_at_startup_is_reported_without_secrets(cluster, session):
    session.builder.appName.side_effect = RuntimeError("cannot open s3a://key:hunter2@bucket")
    with pytest.raises(RuntimeError):
        job.main(["--kafka", cluster.bootstrap, "--store", "unused"])
    with closing(StateReader(cluster.bootstrap, TOPICS.states)) as reader:
        assert reader.wait()
        assert "sluicemq-sink has exited: it crashed: RuntimeError: cannot open s3a://***@bucket" in warnings(
            reader
        )


@pytest.mark.usefixtures("session")
def test_a_missing_connector_is_reported_and_restarts_count_across_processes(cluster, monkeypatch):
    monkeypatch.setattr(running, "has_kafka_connector", lambda _: False)
    announce_sinks(cluster.bootstrap, TOPICS.states, Sinks(store="unused"), forget_others=True)
    for _ in range(3):
        assert job.main(["--kafka", cluster.bootstrap, "--store", "unused"]) == 1
    with closing(StateReader(cluster.bootstrap, TOPICS.states)) as reader:
        assert reader.wait()
        assert "--properties-file spark-defaults.conf" in warnings(reader)
        assert [state.restarts for state, _ in reader.view.sinks()] == [2]


def test_repeated_failures_name_the_position_and_the_remedy(cluster, monkeypatch):
    monkeypatch.setattr(supervision, "MAX_FAILURES", 0)
    monkeypatch.setattr(supervision, "log_ends", lambda *_: {0: 3, 1: 9})
    monkeypatch.setattr(supervision, "overtaken", lambda *_: {})
    destination = MagicMock(positions=lambda _: {0: 3, 1: 7}, problem=lambda: None)
    start = MagicMock(side_effect=BatchFailedError("java.lang.OutOfMemoryError: Java heap space"))
    for _ in range(2):
        supervisor = supervision.Supervisor(start, None, cluster.bootstrap, "log", lambda: destination)
        reporter = StatusReporter(cluster.bootstrap, TOPICS.states, "archive")
        reporter.watch(MagicMock(checks={}, supervisor=supervisor))
        with pytest.raises(SinkFailedError) as raised:
            supervisor.run()
        reporter.close(str(raised.value))
    with closing(StateReader(cluster.bootstrap, TOPICS.states)) as reader:
        assert reader.wait()
        assert "2 times on the records of log from partition 1 offset 7:" in warnings(reader)
        assert "raise spark.driver.memory" in warnings(reader)


def test_a_sink_of_the_stack_that_never_reports_becomes_a_warning(cluster):
    for sinks in (Sinks(archive="of an earlier run"), Sinks(store="unused")):
        announce_sinks(cluster.bootstrap, TOPICS.states, sinks, forget_others=True)
    with closing(StateReader(cluster.bootstrap, TOPICS.states)) as reader:
        assert reader.wait()
        assert "Sink" not in warnings(reader)
        reader.view.clock = lambda: time.monotonic() + 100
        assert "Sink sluicemq-sink has not reported" in warnings(reader)
        assert "archive" not in warnings(reader)


def test_a_startup_that_hangs_is_reported(cluster, monkeypatch):
    monkeypatch.setattr(status_reporter, "STARTUP_MS", 0)
    reporter = StatusReporter(cluster.bootstrap, TOPICS.states, "archive")
    try:
        with closing(StateReader(cluster.bootstrap, TOPICS.states)) as reader:
            eventually(lambda: "it has not started" in warnings(reader))
    finally:
        reporter.close(None)


def test_denied_access_ends_the_job_before_spark_starts(cluster, session, capsys):
    running.check_cluster.side_effect = KafkaAccessError("wrong password")
    assert job.main(["--kafka", cluster.bootstrap, "--store", "unused"]) == 1
    assert capsys.readouterr().err == "The sink has not started: wrong password\n"
    assert running.check_cluster.call_args.kwargs == {"read": {TOPICS.persisted}, "write": [TOPICS.states]}
    assert not session.builder.appName.called


@pytest.mark.parametrize("fault", ["kill", pytest.param("freeze", marks=pytest.mark.long)])
def test_up_reports_a_failure_and_its_recovery_although_a_broker_is_lost(cluster, fault):
    progress, lines = Progress(), queue.SimpleQueue()

    def wait_for(text):
        while text not in lines.get(timeout=60):
            pass

    reporter = StatusReporter(cluster.bootstrap, TOPICS.states, "archive")
    try:
        reporter.watch(
            MagicMock(checks={}, supervisor=MagicMock(progress=progress, restarts=0, store_id=None))
        )
        reporter.started()
        with watching_health(cluster.bootstrap, TOPICS.prefix, lines.put, settle_seconds=0):
            progress.fail("no pandas")
            wait_for("Sink archive fails its query check: no pandas")
            getattr(cluster, fault)(1)
            cluster.elect(TOPICS.states, 2)
            progress.failure = None
            wait_for("Sink archive has recovered")
    finally:
        reporter.close(None)


def test_a_check_is_reported_once_it_has_outlasted_an_election(cluster):
    checks = {"brief": lambda: Failure("x", time.time()), "store": lambda: Failure("it is behind", 1.0)}
    reporter = StatusReporter(cluster.bootstrap, TOPICS.states, "archive")
    with closing(StateReader(cluster.bootstrap, TOPICS.states)) as reader:
        try:
            reporter.watch(
                MagicMock(checks=checks, supervisor=MagicMock(progress=Progress(), restarts=0, store_id=None))
            )
            reporter.started()
            eventually(lambda: "it is behind" in warnings(reader))
            assert "brief" not in warnings(reader)
        finally:
            reporter.close(None)
        eventually(lambda: "archive" not in warnings(reader))


def test_a_hung_batch_fails_its_query(cluster, monkeypatch):
    monkeypatch.setattr(supervision, "MAX_FAILURES", 0)
    query = MagicMock(awaitTermination=lambda _: False)
    destination = MagicMock(positions=dict.fromkeys, problem=lambda: None)
    destination.writer.return_value = MagicMock(known={0: None}, failure=None)
    supervisor = supervision.Supervisor(
        start=lambda *_: query,
        started=lambda: None,
        kafka=cluster.bootstrap,
        topic=TOPICS.persisted,
        open=lambda: destination,
        check_seconds=0,
        stall_seconds=0.01,
        progress=Progress(writing_since=time.monotonic()),
    )
    with pytest.raises(SinkFailedError, match="a batch has stored nothing"):
        supervisor.run()
    assert query.stop.called
