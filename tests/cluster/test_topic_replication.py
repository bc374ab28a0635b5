"""Topics on three brokers whose default replication factor is 1."""

import signal

import pytest
from typer.testing import CliRunner

from admin.cli.main import app
from admin.kafka_topics import topic_administration
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.topics import create_topics
from tests.admin.topic_states import wait_until

pytestmark = pytest.mark.long


@pytest.fixture
def names(secured_cluster, unique):
    names = KafkaTopics(unique("replicas"))
    yield names
    with topic_administration(secured_cluster.connection) as administration:
        administration.admin.delete(administration.admin.names(f"{names.prefix}."))


def sluicemq(line, kafka, names):
    options = ["--kafka-config", str(kafka.config_file), "--topic-prefix", names.prefix]
    return CliRunner().invoke(app, [*line.split(), *options], catch_exceptions=False)


def test_topics_get_three_replicas_while_a_broker_is_frozen(secured_cluster, names):
    kafka = secured_cluster.restricted(names.prefix)
    later = [*names.of_node("gw3"), names.of_application("a"), names.of_application_share("a/+")]
    secured_cluster.signal(3, signal.SIGSTOP)
    try:
        with topic_administration(kafka) as administration:
            administration.create(names.shared(1)[:1])
            create_topics(kafka, later)
            administration.admin.await_leaders([topic.name for topic in later])
            found = administration.states(names)
    finally:
        secured_cluster.signal(3, signal.SIGCONT)
        secured_cluster.wait_in_sync()
    assert [state.replication for state in found.values()] == [3] * (1 + len(later))


def test_check_finds_a_single_replica_and_repair_adds_the_others(secured_cluster, names):
    kafka, lonely = secured_cluster.connection, names.of_application("a")
    assert sluicemq("topics create", kafka, names).exit_code == 0
    with topic_administration(kafka) as administration:
        administration.create([lonely], replication_factor=1)
    producer = new_producer(kafka)
    producer.produce(lonely.name, b"kept")
    assert producer.flush(60) == 0

    assert sluicemq("topics create --replication-factor 3", kafka, names).exit_code == 0
    assert sluicemq("topics repair --dry-run", kafka, names).exit_code == 0
    checked = sluicemq("topics check", kafka, names)
    assert checked.exit_code == 1
    assert lonely.name in checked.stdout
    assert "auto.create.topics.enable" in checked.stderr

    assert sluicemq("topics repair", kafka, names).exit_code == 0
    wait_until(lambda: sluicemq("topics check", kafka, names).exit_code == 0)
    offsets = Offsets(kafka)
    assert offsets.end(lonely.name, 0) == 1
