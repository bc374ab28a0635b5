"""Deleting by id, on a real broker."""

import pytest

from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.kafka_io.deletion import delete_topics, topic_ids
from sluicemq.kafka_io.topics import create_topics
from tests.sluicemq.stores.servers import eventually

pytestmark = pytest.mark.integration


def test_a_repeated_deletion_spares_a_new_topic_of_the_same_name(kafka, unique):
    name = unique("deleted")

    def ids():
        return list(topic_ids(kafka.bootstrap, [name, f"{name}-missing"]).values())

    create_topics(kafka.bootstrap, [KafkaTopic(name, 1)], replication=1)
    eventually(ids)
    [old] = ids()
    delete_topics(kafka.bootstrap, [old])
    eventually(lambda: not ids())
    create_topics(kafka.bootstrap, [KafkaTopic(name, 1)], replication=1)
    eventually(ids)
    [new] = ids()
    delete_topics(kafka.bootstrap, [old])
    assert ids() == [new] != [old]
