"""`sluicemq topics` on clusters that lack something, or restrict topics as managed services do."""

import logging
import subprocess
import sys
from contextlib import closing
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient

from admin.kafka_requirements import cluster_problems, missing_requests, version_warnings
from admin.kafka_topics import topic_administration
from coordinator.kafka_setup import _warn_of_risks
from sluicemq.contracts.kafka_topics import UNCLEAN_ELECTION, KafkaTopics
from sluicemq.kafka_io.clients import new_consumer
from sluicemq.kafka_io.groups.members import GroupDescriber, GroupMembers
from sluicemq.kafka_io.metadata import NO_TOPIC_ID, Metadata
from sluicemq.kafka_io.topics import create_topics, topic_setting
from tests.compatibility.brokers import custom_kafka

pytestmark = pytest.mark.integration

MANAGED = f"""
create.topic.policy.class.name=ManagedPolicy
{UNCLEAN_ELECTION}=true
"""
LACKING = """
transaction.state.log.replication.factor=3
offsets.topic.replication.factor=3
log.cleaner.enable=false
log.message.timestamp.difference.max.ms=60000
log.message.timestamp.before.max.ms=60000
"""


@pytest.fixture(scope="module")
def managed(tmp_path_factory):
    with custom_kafka(tmp_path_factory.mktemp("managed"), MANAGED) as bootstrap:
        yield bootstrap


def topics(bootstrap, *words):
    """The exit status, and the lines that are no table."""
    command = [sys.executable, "-m", "sluicemq", "topics", *words, "--kafka", bootstrap]
    done = subprocess.run(command, capture_output=True, text=True, timeout=200)
    assert "Traceback" not in done.stderr
    return done.returncode, done.stderr.splitlines()


def subjects(lines):
    return sorted({line.partition(":")[0] for line in lines if ": " in line})


def test_a_refused_setting_is_named_and_its_remedy_works(managed):
    status, lines = topics(managed, "check")
    assert (status, subjects(lines)) == (1, ["Settings"])
    assert lines[-1].endswith(
        "(Not allowed on this plan): give --topic-config segment.bytes= or another value."
    )
    status, lines = topics(managed, "create")
    assert (status, "Not allowed on this plan" in lines[-1]) == (1, True)

    assert (
        "The cluster meets SluiceMQ's requirements."
        in topics(managed, "check", "--topic-config=segment.bytes=")[1]
    )
    assert topics(managed, "create", "--topic-config=segment.bytes=")[0] == 0
    assert topics(managed, "check", "--topic-config=segment.bytes=")[0] == 0


def test_compaction_and_record_size_are_checked_before_any_topic_exists(managed):
    assert subjects(topics(managed, "check", "--topic-prefix=strict")[1]) == [
        "Compaction",
        "Record size",
        "Settings",
    ]


def test_no_topic_inherits_unclean_elections(managed, monkeypatch, caplog):
    monkeypatch.setenv("SLUICEMQ_TOPIC_CONFIG", "segment.bytes=")
    names = KafkaTopics("unclean")
    assert topics(managed, "create", "--topic-prefix=unclean")[0] == 0
    create_topics(managed, names.of_node("later"))
    with topic_administration(managed) as administration:
        administration.admin.await_leaders([topic.name for topic in names.of_node("later")])
        found = administration.admin.names("unclean.")
        assert set(topic_setting(managed, found, UNCLEAN_ELECTION).values()) == {"false"}
        administration.admin.configure({names.publishes: {UNCLEAN_ELECTION: "true"}})
    while "an election can lose acknowledged messages" not in caplog.text:
        _warn_of_risks(managed, names, found)


def test_a_cluster_that_lacks_things_gets_a_line_for_each(tmp_path):
    with custom_kafka(tmp_path, LACKING) as bootstrap:
        status, lines = topics(bootstrap, "check")
    assert (status, subjects(lines)) == (1, ["Compaction", "Consumer groups", "Timestamps", "Transactions"])


def test_a_transaction_that_cannot_begin_is_reported(tmp_path):
    with custom_kafka(tmp_path, "\ntransaction.max.timeout.ms=5000") as bootstrap:
        assert subjects(topics(bootstrap, "check")[1]) == ["Transactions"]


def test_an_old_broker_without_transactions_or_topic_ids(managed, monkeypatch, caplog):
    monkeypatch.setattr(Metadata, "_retry", lambda *_: Mock(topic_id=NO_TOPIC_ID))
    admin = Mock(
        connection=managed,
        api_versions=lambda: {"Fetch": 11},
        broker_settings=list,
        names=lambda _prefix="": ["tbmq.msg.all"],
        creation_errors=lambda _topics: [],
    )
    with caplog.at_level(logging.WARNING):
        assert subjects(cluster_problems(admin, KafkaTopics(), [])) == [
            "Settings",
            "Topic ids",
            "Transactions",
            "Version",
        ]
    assert "assigns no topic ids" in caplog.text


def test_a_cluster_that_does_not_tell_its_free_space_gets_only_a_warning(managed):
    with topic_administration(managed) as administration:
        as_redpanda = administration.admin.api_versions() | {"DescribeLogDirs": 2}
    admin = Mock(api_versions=lambda: as_redpanda)
    assert (subjects(missing_requests(admin)), subjects(version_warnings(admin))) == ([], ["Disk"])


def test_a_group_is_described_without_the_oldest_version_of_the_requests(managed, monkeypatch):
    """MSK Serverless announces none below 2, and librdkafka sends only 0."""
    monkeypatch.setenv("SLUICEMQ_TOPIC_CONFIG", "segment.bytes=")
    [topic, *_] = KafkaTopics("described").of_node("node")
    create_topics(managed, [topic], replication=1)
    with closing(new_consumer(managed, {"group.id": "described", "client.id": "member"})) as member:
        member.subscribe([topic.name])
        while not member.assignment():
            member.poll(0.1)
        expected = GroupDescriber(managed, "described", topic.name).describe()
        unsupported = KafkaException(KafkaError(KafkaError._UNSUPPORTED_FEATURE))
        monkeypatch.setattr(AdminClient, "list_groups", Mock(side_effect=unsupported))
        for group, members in ("described", expected), ("unknown", GroupMembers()):
            with closing(GroupDescriber(managed, group, topic.name)) as describer:
                assert describer.describe() == members
    assert expected.client_ids == {"member"}
