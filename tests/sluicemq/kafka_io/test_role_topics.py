"""A coordinator's first start on a cluster of release 9f661f1."""

import pytest

from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.role_topics import create_coordinator_topics
from sluicemq.kafka_io.topics import create_topics, partition_counts

pytestmark = pytest.mark.integration


@pytest.fixture
def names(kafka, unique):
    names = KafkaTopics(unique("roles"))
    counts = {names.publishes: 1, names.session_requests: 2, names.persisted: 3}
    create_topics(kafka.bootstrap, [KafkaTopic(*entry) for entry in counts.items()], 1)
    return names


def test_new_topics_follow_the_existing_partition_counts(kafka, names):
    create_coordinator_topics(kafka.bootstrap, names)
    expected = {names.inbox: 2, names.edges: 2, names.attachments: 3}
    assert partition_counts(kafka.bootstrap, expected) == expected


@pytest.mark.parametrize("topic", ["inbox", "attachments"])
def test_another_partition_count_is_rejected(kafka, names, topic):
    create_topics(kafka.bootstrap, [KafkaTopic(getattr(names, topic), 1)], 1)
    with pytest.raises(KafkaNotReadyError, match=f"{topic} has 1 partitions"):
        create_coordinator_topics(kafka.bootstrap, names)
