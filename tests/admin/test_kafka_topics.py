"""Topics are created as sluicemq.contracts.kafka_topics specifies, and differences are reported."""

from collections.abc import Callable
from unittest.mock import Mock

import pytest

from admin.errors import AdminError
from admin.kafka_topics import AUTOMATIC, Difference, TopicAdministration, topic_administration
from admin.stack.ports import free_ports
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.contracts.topic_overrides import TopicOverrides
from tests.conftest import LiveKafka


@pytest.mark.integration
def test_create_check_describe(kafka: LiveKafka, unique: Callable[[str], str]) -> None:
    names = KafkaTopics(unique("topics"))
    topics = [*names.shared(publish_partitions=3), *names.of_node("gw1")]
    with topic_administration(kafka.bootstrap) as administration:
        missing = administration.differences(topics)
        assert [difference.setting for difference in missing] == ["topic"] * len(topics)
        assert administration.create(topics) == [topic.name for topic in topics]
        assert administration.differences(topics) == []
        assert administration.create(topics) == []
        assert administration.existing(prefix=names.prefix) == sorted(
            map(TopicOverrides.parse("flush.messages=1").apply, topics), key=lambda topic: topic.name
        )


@pytest.mark.integration
def test_topic_differences_are_reported(kafka: LiveKafka, unique: Callable[[str], str]) -> None:
    name = unique("differs")
    with topic_administration(kafka.bootstrap) as administration:
        administration.create([KafkaTopic(name, 1, {"cleanup.policy": "delete"})])
        wanted = KafkaTopic(name, 2, {"cleanup.policy": "compact", "retention.ms": "5"})
        assert administration.create([wanted]) == []
        assert administration.differences([wanted]) == [
            Difference(name, "partitions", "2", "1"),
            Difference(name, "cleanup.policy", "compact", "delete"),
            Difference(name, "retention.ms", "5", "the cluster's default"),
            Difference(name, "segment.ms", "10000", "the cluster's default"),
        ]


@pytest.mark.integration
def test_a_rejected_topic_setting_is_reported(kafka: LiveKafka, unique: Callable[[str], str]) -> None:
    topic = KafkaTopic(unique("refused"), 1, {"no.such.setting": "1"})
    with (
        topic_administration(kafka.bootstrap) as administration,
        pytest.raises(AdminError, match=r"no\.such\.setting"),
    ):
        administration.create([topic])


def test_unreachable_kafka():
    address = f"127.0.0.1:{free_ports(1)[0]}"
    with (
        pytest.raises(AdminError, match=f"No Kafka answers at {address}"),
        topic_administration(address, seconds=0.2),
    ):
        pass


@pytest.mark.parametrize(
    ("brokers", "defaults", "flag", "expected"),
    [
        (1, (1, 1), AUTOMATIC, (1, {})),
        (2, (1, 1), AUTOMATIC, (2, {})),
        (6, (1, 1), AUTOMATIC, (3, {"min.insync.replicas": "2"})),
        (6, (5, 3), AUTOMATIC, (5, {})),
        (
            2,
            (3, 2),
            AUTOMATIC,
            (-1, {}),
        ),  # A broker is missing: Kafka rejects its own default, and we do not lower it.
        (6, (1, 1), 1, (1, {})),
        (6, (1, 1), 4, (4, {"min.insync.replicas": "2"})),
    ],
)
def test_replication_of_the_first_topics(monkeypatch, brokers, defaults, flag, expected):
    def validate(_name, replication=defaults[0]):
        return (replication, {"min.insync.replicas": str(defaults[1])}) if replication <= brokers else None

    create = Mock()
    monkeypatch.setattr("admin.kafka_topics.create_topics", create)
    administration = TopicAdministration(
        Mock(names=list, describe=dict.fromkeys, validate=validate), TopicOverrides()
    )
    administration.create([KafkaTopic("tbmq.msg.all", 1)], flag)
    _, [topic], replication = create.call_args.args
    assert (replication, topic.config) == expected
