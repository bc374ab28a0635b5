"""Publishes within a transaction: what is to be retained stands in both Kafka topics, or in neither."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from confluent_kafka import Message, Producer

from contracts import publish_record, retained_record
from contracts.ordering import DEFAULT_RULES, TopicPartitioner
from contracts.publish_record import QOS_HEADERS, RETAIN_HEADERS
from contracts.retained_record import subscriptions_header
from coordinator.publishing.publications import Publication, publish
from kafkaio.clients import new_transactional_producer
from kafkaio.offsets import Offsets
from kafkaio.ranges import RangeReader
from kafkaio.records import position_of, record_headers
from kafkaio.transactions import Transaction
from tests.nodes import Cluster

pytestmark = pytest.mark.live

PARTITIONER = TopicPartitioner(DEFAULT_RULES, 3)
READ = subscriptions_header({0: 3, 1: 4})
ROUTES = publish_record.routes_header([])


def publication(topic: bytes, value: bytes, *, retain: bool) -> Publication:
    return Publication(topic, value, [("client-id", b"c"), QOS_HEADERS[1], RETAIN_HEADERS[retain]], ROUTES)


@pytest.fixture
def producer(cluster: Cluster) -> Iterator[Producer]:
    producer = new_transactional_producer(cluster.kafka, f"{cluster.topics.prefix}-test")
    producer.init_transactions(30)
    producer.begin_transaction()
    yield producer
    producer.purge()
    producer.flush()


def records(cluster: Cluster, topic: str) -> list[Message]:
    """All that is committed, once the transactions' ends stand in each partition."""
    with Offsets(cluster.kafka, committed=False) as offsets, RangeReader(cluster.kafka) as reader:
        ends = offsets.ends(topic)
        return [record for number, end in ends.items() for record in reader.records(topic, number, 0, end)]


def test_what_is_to_be_retained_names_its_place(cluster: Cluster, producer: Producer) -> None:
    topics = cluster.topics
    wanted = [
        publication(b"a", b"1", retain=True),
        publication(b"b", b"2", retain=False),
        publication(b"c", b"", retain=True),
    ]
    publish(Transaction(producer), topics, PARTITIONER, wanted, READ)
    producer.commit_transaction(30)
    published = {message.key(): position_of(message) for message in records(cluster, topics.publishes)}
    assert published.keys() == {b"a", b"b", b"c"}
    retained = {
        message.key(): (
            retained_record.decode(message.key(), message.value(), record_headers(message)),
            message.value(),
        )
        for message in records(cluster, topics.retained)
    }
    assert retained.keys() == {b"a", b"c"}
    for key, (record, _) in retained.items():
        assert (record.partition, record.offset) == published[key]
        assert record.subscriptions_read == (3, 4)
        assert record.record.routes == ()
    assert retained[b"a"][1] == b"1"
    assert retained[b"c"][1] is None  # compaction forgets it
    assert retained[b"c"][0].is_deletion


def test_what_is_rolled_back_is_nowhere(cluster: Cluster, producer: Producer) -> None:
    publish(Transaction(producer), cluster.topics, PARTITIONER, [publication(b"a", b"1", retain=True)], READ)
    producer.abort_transaction(30)
    assert not records(cluster, cluster.topics.publishes)
    assert not records(cluster, cluster.topics.retained)
