"""A router that cannot work says why, in its log and in status."""

import subprocess
from contextlib import closing

import pytest
from confluent_kafka import Producer

from admin.cluster.problems import problems
from admin.cluster.states import StateReader
from admin.stack.heaps import router_heap
from routing.job import ACTIVE
from sluicemq.contracts.record_sizes import LARGEST_PACKET_BYTES, LARGEST_RECORD_BYTES, sized_for
from sluicemq.kafka_io.settings_log import SettingsLog
from tests.job_process import job_process, wait_until_started
from tests.routing.broker import Broker
from tests.spark_session import submit_environment

pytestmark = [pytest.mark.long, pytest.mark.timeout(400)]


@pytest.fixture
def broker(kafka, topics):
    broker = Broker(kafka.bootstrap, topics)
    broker.create(
        *(sized_for(topic, LARGEST_PACKET_BYTES) for topic in [*topics.shared(4, 2), *topics.of_node("n1")])
    )
    SettingsLog(kafka.bootstrap, topics).write_version()
    broker.producer = Producer(
        {"bootstrap.servers": kafka.bootstrap, "message.max.bytes": LARGEST_RECORD_BYTES}
    )
    return broker


@pytest.fixture
def view(broker):
    with closing(StateReader(broker.bootstrap, broker.topics.states)) as states:
        yield states.view


def router(broker, place, environment):
    arguments = ["--kafka", broker.bootstrap, "--topic-prefix", broker.topics.prefix, "--batch-seconds", "5"]
    return job_process("routing.job", [*arguments, "--snapshot-dir", str(place)], place, environment)


def warnings(view):
    return " ".join(problem.text for problem in problems(view))


def run_until(process, is_done):
    while not is_done():
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(0.5)


def test_no_connector_and_too_few_slots(broker, view, tmp_path):
    few = submit_environment(tmp_path, "local[2]")
    bare = few | {"PYSPARK_SUBMIT_ARGS": "pyspark-shell", "SPARK_SUBMIT_OPTS": ""}
    for restarts, (environment, text) in enumerate(
        [(bare, "--properties-file"), (few, "2 for the 4 partitions")]
    ):
        with router(broker, tmp_path, environment) as process:
            assert process.wait(90) == 1
        assert (tmp_path / "job.log").read_text().count(text) == 1
        assert text in warnings(view)
        assert view.router()[0].restarts == restarts


def test_no_memory_until_the_heap_suits_the_packet_limit(broker, view, tmp_path):
    def with_heap(mib):
        settings = {"spark.driver.memory": f"{mib}m"}
        return router(broker, tmp_path, submit_environment(tmp_path, "local[12]", settings=settings))

    log = tmp_path / "job.log"
    broker.subscribe("c1", "t", "n1")
    for partition in range(4):
        broker.write(b"t", bytes(LARGEST_PACKET_BYTES), [], partition)
    broker.flush()
    with with_heap(480) as process:
        run_until(process, lambda: "partition 3 offset 0" in warnings(view))
        assert "has run out of memory: raise" in warnings(view)
    assert "has run out of memory: raise" in log.read_text()

    log.rename(tmp_path / "first.log")
    with with_heap(router_heap(None, LARGEST_PACKET_BYTES)) as process:
        wait_until_started(process, ACTIVE)
        broker.subscribe("c2", "other", "n1")
        run_until(process, lambda: view.router()[0].rollovers and not view.router()[0].failing)
        state, _ = view.router()
        assert state.restarts >= 3
        assert "was killed" in state.last_failure
        process.terminate()
        assert process.wait(60) == 0
    assert "ERROR" not in log.read_text()  # neither the rollover nor the stop
