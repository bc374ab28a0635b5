"""The job as a process between two real Kafka clusters, and the check of its topics."""

import os
import shutil
import signal
import time
from collections import defaultdict
from contextlib import contextmanager

import pytest
from confluent_kafka import Producer

from admin.errors import AdminError
from admin.integrations.kafka_check import check_kafka
from admin.stack import kafka as embedded
from sinks.integrations.job import STARTED
from sluicemq.configuration.integrations.kafka import ToKafka
from sluicemq.contracts import cluster_version, state_record
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.settings_log import SettingsLog
from tests.job_process import kill_jvm
from tests.routing.broker import Broker
from tests.sinks.process import sink_process
from tests.sluicemq.spark.messages import inbox

pytestmark = pytest.mark.integration

OUTAGE_SECONDS = float(os.environ.get("SLUICEMQ_TEST_OUTAGE_SECONDS", "5"))
ROUND, SITES = 120, 6
FILE = """
[to_kafka.far]
filter = "site/+site/#"
topic = "readings"
key = "{{site}}"
servers = "{servers}"
batch_size = 100
tasks = 2

[to_kafka.near]
filter = "site/#"
topic = "{near}"

[from_kafka.commands]
topic = "commands"
mqtt_topic = "devices/{{key}}/commands"
servers = "{servers}"

[webhook.ignored]
filters = "#"
url = {{ file = "missing" }}
"""


@pytest.fixture
def own(kafka, unique):
    topics = KafkaTopics(unique("t"))
    broker = Broker(kafka.bootstrap, topics)
    needed = (topics.publishes, topics.inbox, topics.states, topics.positions)
    broker.create(*(topic for topic in topics.shared(publish_partitions=3) if topic.name in needed))
    SettingsLog(kafka.bootstrap, topics).write_version()
    return broker


def test_the_check_names_what_is_wrong(own, unique, tmp_path):
    def check(topic, **keys):
        return check_kafka(
            ToKafka(filter="#", topic=topic, **keys), KafkaConnection(own.bootstrap), own.topics.prefix
        )

    own.create(topic := KafkaTopic(unique("readings"), 1))
    assert check(topic.name) == f"{topic.name} at {own.bootstrap}"
    with pytest.raises(AdminError, match="has no topic mistyped"):
        check("mistyped")
    with pytest.raises(AdminError, match=r"missing\.properties"):
        check(topic.name, kafka_config=tmp_path / "missing.properties")
    for servers in (None, own.bootstrap.replace("127.0.0.1", "localhost")):
        with pytest.raises(AdminError, match="SluiceMQ's own"):
            check(own.topics.inbox, servers=servers)


class Scenario:
    """The job, the other cluster, and numbered traffic in both directions."""

    def __init__(self, own, server, supervisor, folder):
        self.own, self.server, self.supervisor, self.folder = own, server, supervisor, folder
        self.far, self.near = Broker(server.bootstrap, own.topics), f"near-{own.topics.prefix}"
        self.far.create(KafkaTopic("readings", 3, {"max.message.bytes": "4000"}), KafkaTopic("commands", 2))
        own.create(KafkaTopic(self.near, 1))
        (folder / "i.toml").write_text(FILE.format(servers=server.bootstrap, near=self.near))
        self.published = self.commanded = 0

    @contextmanager
    def job(self):
        shutil.rmtree(self.folder / "my checkpoints", ignore_errors=True)  # as on another machine
        arguments = ["--file=i.toml", "--checkpoint=my checkpoints", f"--kafka={self.own.bootstrap}"]
        arguments.append(f"--topic-prefix={self.own.topics.prefix}")
        with sink_process("sinks.integrations.job", arguments, self.folder, {}) as process:
            assert any(line.startswith(STARTED) for line in process.stdout), self.log()
            yield process

    def log(self):
        return (self.folder / "job.log").read_text()

    def kill_far(self):
        self.supervisor.stop_part("kafka")

    def start_far(self):
        self.supervisor.start(self.server.prepare(stop_timeout=0))
        self.supervisor.wait_for("kafka", embedded.STARTED, embedded.SECONDS_TO_START)

    def publish(self):
        for number in range(self.published, self.published + ROUND):
            self.own.publish(f"site/{number % SITES}/{number % 4}", b"%d" % number, qos=number % 3)
        self.own.flush()
        self.published += ROUND

    def command(self):
        for number in range(self.commanded, self.commanded + ROUND):
            self.far.producer.produce("commands", b"%d" % number, b"%d" % (number % SITES))
        self.far.flush()
        self.commanded += ROUND

    def state(self, name):
        found = (
            state_record.decode(record.key, record.value)
            for record in self.own.records_so_far(self.own.topics.states)
            if record.key != cluster_version.KEY
        )
        return {record.name: record for record in found}[name]

    def copies(self, broker, topic, partitions):
        return [
            (number, record)
            for number in range(partitions)
            for record in broker.records_so_far(topic, number)
        ]

    def has_all(self, *place):
        return len({copy.value for _, copy in self.copies(*place) if copy.value.isdigit()}) == self.published

    def wait(self, holds):
        deadline = time.monotonic() + 90
        while not holds():
            assert time.monotonic() < deadline, self.log()
            time.sleep(0.5)

    def wait_for_delivery(self):
        self.wait(lambda: self.has_all(self.far, "readings", 3))
        self.wait(lambda: len({record.payload for record in inbox(self.own)}) >= self.commanded)


def assert_complete_and_ordered(deliveries, count):
    """Judge (MQTT topic, payload, id) triples: first arrivals are in order, and a repeat has its original's id."""
    by_topic = defaultdict(list)
    for topic, payload, _ in deliveries:
        by_topic[topic].append(int(payload))
    assert sorted(int(payload) for _, payload, _ in set(deliveries)) == list(range(count))
    assert len({id for *_, id in deliveries}) == count
    for numbers in by_topic.values():
        assert list(dict.fromkeys(numbers)) == sorted(set(numbers))
        assert numbers[-1] == max(numbers)


@pytest.fixture
def run(own, tmp_path):
    with embedded.running_kafka(tmp_path / "far", stop_timeout=0) as (server, supervisor):
        yield Scenario(own, server, supervisor, tmp_path)


@pytest.mark.system
@pytest.mark.timeout(600 + OUTAGE_SECONDS)
def test_nothing_is_lost_through_kills_and_outages(run, own):
    own.publish("site/0/0", b"before the first start")
    own.flush()
    run.far.producer.produce("commands", b"before the first start", b"0")
    run.far.flush()

    # The other cluster is down at the very first start, and back before the second.
    run.kill_far()
    with run.job():
        run.publish()
    run.start_far()
    aborting = Producer({"bootstrap.servers": run.far.bootstrap, "transactional.id": "a", "log_level": 2})
    aborting.init_transactions(60)
    aborting.begin_transaction()
    aborting.produce("commands", b"aborted", b"0")
    assert aborting.flush(60) == 0
    aborting.abort_transaction(60)
    del aborting
    run.far.producer.produce("commands", b"no key")
    run.command()
    own.publish("site/0/0", b"x" * 4_000)
    run.publish()

    with run.job() as job:
        run.wait_for_delivery()
        for name, count in (("far", run.published), ("commands", run.commanded)):
            run.wait(lambda name=name: (run.state(name).state, run.state(name).backlog) == ("running", 0))
            assert (run.state(name).forwarded, run.state(name).dead_letters) == (count, 1)

        # An outage under a running query. Its tasks hold both slots that the job was started with.
        run.kill_far()
        delivered, until = run.published, time.monotonic() + OUTAGE_SECONDS
        while time.monotonic() < until:
            run.publish()
            time.sleep(max(2.5, OUTAGE_SECONDS / 10))
        run.wait(lambda: run.state("far").state == run.state("commands").state == "retrying")
        assert f"{run.far.bootstrap} does not answer" in run.state("far").last_error
        run.publish()
        run.wait(lambda: run.state("far").backlog == run.published - delivered)
        run.wait(lambda: run.has_all(own, run.near, 1))
        run.start_far()
        run.command()
        run.wait_for_delivery()
        run.wait(lambda: run.state("far").state == "running")

        # A kill while a batch is unacknowledged.
        run.command()
        run.supervisor.signal("kafka", signal.SIGSTOP)
        run.publish()
        run.wait(lambda: run.has_all(own, run.near, 1))
        kill_jvm(job)
        run.supervisor.signal("kafka", signal.SIGCONT)

    run.publish()
    with run.job() as job:
        run.command()
        run.wait_for_delivery()
        readings = run.copies(run.far, "readings", 3)

        # A waiting batch does not prevent a clean stop.
        count = run.published
        run.kill_far()
        run.publish()
        run.wait(lambda: run.has_all(own, run.near, 1))
        job.terminate()
        assert job.wait(60) == 0, run.log()
    assert run.state("far").state == "stopped"

    for copies, total in ((readings, count), (run.copies(own, run.near, 1), run.published)):
        found = [(dict(copy.headers), copy.value) for _, copy in copies if copy.value != b"x" * 4_000]
        assert_complete_and_ordered(
            [(headers["topic"], value, headers["id"]) for headers, value in found], total
        )
    assert all(int(reading.key) == int(reading.value) % SITES for _, reading in readings)
    assert len({(partition, reading.key) for partition, reading in readings}) == SITES
    commands = [(record.topic, record.payload, record.properties.user_properties) for record in inbox(own)]
    assert_complete_and_ordered(commands, run.commanded)
    assert all(topic == f"devices/{int(payload) % SITES}/commands" for topic, payload, _ in commands)
    diverted = own.records_so_far(own.topics.of_diverted().name)
    assert sorted(record.value for record in diverted) == [b"no key", b"x" * 4_000]
