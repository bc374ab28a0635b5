"""Topic creation and lookup."""

from contextlib import closing
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient
from typer.main import get_command

from admin.cli.main import app
from admin.kafka_topics import topic_administration
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.topics import create_topics, partition_count
from tests.sluicemq.kafka_io.mock_cluster import MockCluster


@pytest.fixture
def brokers(monkeypatch):
    monkeypatch.setattr("sluicemq.kafka_io.topics._TOPIC_APPEARS", 0)
    with closing(MockCluster()) as cluster:
        yield cluster


@pytest.mark.integration
@pytest.mark.parametrize("prefix", ["tbmq", "mine"])
def test_nothing_is_created_before_the_shared_topics(brokers, prefix):
    with pytest.raises(KafkaNotReadyError, match=f"no topic {prefix}.msg.all") as raised:
        create_topics(brokers.bootstrap, KafkaTopics(prefix).of_node("gw1"))
    _, group, action, *options = str(raised.value).split("`")[1].split()
    parsed = get_command(app).commands[group].commands[action].make_context(action, options).params
    assert (action, parsed["kafka"], parsed["topic_prefix"]) == ("create", brokers.bootstrap, prefix)


@pytest.mark.integration
def test_a_forbidden_topic_is_not_reported_as_missing(brokers):
    brokers.create("t")
    brokers.fail_topic("t", KafkaError.TOPIC_AUTHORIZATION_FAILED)
    with pytest.raises(KafkaNotReadyError, match="grant this user Describe"):
        partition_count(brokers.bootstrap, "t")


@pytest.mark.integration
def test_existing_topics_need_only_one_responsive_broker(brokers):
    brokers.create("p.t", 2)
    brokers.freeze(1)
    brokers.freeze(2)
    create_topics(brokers.bootstrap, [KafkaTopic("p.t", 1)])
    assert partition_count(brokers.bootstrap, "p.t") == 2


@pytest.mark.integration
def test_later_topics_inherit_min_in_sync_and_follow_the_overrides(kafka, unique, monkeypatch):
    names = KafkaTopics(unique("inherit"))
    with topic_administration(kafka.bootstrap) as administration:
        administration.create([KafkaTopic(names.publishes, 1, {"min.insync.replicas": "2"})])
        monkeypatch.setenv("SLUICEMQ_TOPIC_CONFIG", "retention.ms=;msg.app.*:segment.ms=600000")
        topic = names.of_application("a")
        create_topics(kafka.bootstrap, [topic])
        administration.admin.await_leaders([topic.name])
        [found] = administration.existing([topic.name])
    assert found.config == {
        "flush.messages": "1",
        "min.insync.replicas": "2",
        "segment.ms": "600000",
        "max.message.bytes": "3145728",
    }


def test_creation_is_retried_with_the_replication_of_the_publishes(brokers, monkeypatch):
    """The mock brokers have no controller, so only the metadata is real."""
    brokers.create("tbmq.msg.all")
    create = Mock(side_effect=[KafkaException(KafkaError(KafkaError._TIMED_OUT)), {}])
    monkeypatch.setattr(AdminClient, "create_topics", create)
    monkeypatch.setattr(AdminClient, "describe_configs", Mock(return_value={}))
    create_topics(brokers.bootstrap, KafkaTopics().of_node("gw3"))
    assert [[new.replication_factor for new in call.args[0]] for call in create.call_args_list] == [
        [3] * 5
    ] * 2
