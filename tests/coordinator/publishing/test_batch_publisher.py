"""A publish, its retained record and its QoS 2 events are committed together."""

from collections.abc import Iterator
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from confluent_kafka import Message, Producer

from coordinator.publishing.batch_publisher import BatchPublisher
from coordinator.publishing.decision import PublishDecision
from coordinator.publishing.delayed_publisher import DelayedPublisher, SpooledMessage
from coordinator.publishing.delayed_quota import DelayedQuota
from coordinator.publishing.hooked_retention import HookedRetention
from coordinator.publishing.late_values import LateValues
from coordinator.retained.quota import RetainedQuota
from sluicemq.contracts import delayed_record, publish_record, retained_record, session_event
from sluicemq.contracts.hooked_record import INTENT
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.link.publishing import DELAYED_QUOTA_EXCEEDED
from sluicemq.contracts.ordering import DEFAULT_RULES, TopicPartitioner
from sluicemq.contracts.publish_record import QOS_HEADERS, RETAIN_HEADERS
from sluicemq.contracts.retained_record import Acceptance
from sluicemq.contracts.retained_view import RetainedView
from sluicemq.kafka_io.clients import new_transactional_producer
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import position_of, record_headers
from sluicemq.kafka_io.transactions import Transaction
from sluicemq.telemetry.counters import Counters
from tests.nodes import Cluster

pytestmark = pytest.mark.integration

PARTITIONER = TopicPartitioner(DEFAULT_RULES, 3)
ROUTES = publish_record.routes_header([])


def publication(topic, value=b"", *, retain=False, exchange=0):
    headers = [("client-id", b"c"), QOS_HEADERS[2], RETAIN_HEADERS[retain]]
    return InboundMessage(topic, value, 2, retain, headers, "c", "connection", exchange)


def batch_publisher(cluster, delayed_max=0):
    routes = SimpleNamespace(
        of=lambda wanted, **_: [ROUTES for _ in wanted],
        version=(),
    )
    context = SimpleNamespace(
        kafka=cluster.kafka, topics=cluster.topics, partitioner=PARTITIONER, partitions={}
    )
    retained = RetainedQuota(RetainedView(), 0, 0, Counters())
    delaying = DelayedPublisher(PARTITIONER, DelayedQuota(delayed_max))
    return BatchPublisher(
        context,
        routes,
        PublishDecision(delaying, HookedRetention(context, retained)),
        retained,
        LateValues(lambda _: {}, lambda _: set()),
    )


def publish(cluster, producer, messages):
    publisher = batch_publisher(cluster)
    publisher.write(Transaction(producer, cluster.kafka), publisher.prepare(messages))


@pytest.fixture
def producer(cluster: Cluster) -> Iterator[Producer]:
    producer = new_transactional_producer(cluster.kafka, f"{cluster.topics.prefix}-test")
    producer.init_transactions(30)
    producer.begin_transaction()
    yield producer
    producer.purge()
    producer.flush()


def records(cluster: Cluster, topic: str) -> list[Message]:
    """All committed records, once each partition has its transaction markers."""
    offsets = Offsets(cluster.kafka, committed=False)
    reader = RangeReader(cluster.kafka)
    ends = offsets.ends(topic)
    return [record for number, end in ends.items() for record in reader.records(topic, number, 0, end)]


def test_a_retained_record_has_the_offset_of_its_publish(cluster: Cluster, producer: Producer) -> None:
    topics = cluster.topics
    wanted = [
        publication("a", b"1", retain=True),
        publication("b", b"2", retain=False),
        publication("c", b"", retain=True),
    ]
    publish(cluster, producer, wanted)
    producer.commit_transaction(30)
    published = {message.key(): position_of(message) for message in records(cluster, topics.publishes)}
    assert published.keys() == {b"a", b"b", b"c"}
    retained = {
        message.key(): (
            retained_record.decode(message.key(), message.value(), record_headers(message)),
            message.value(),
        )
        for message in records(cluster, topics.retained)
        if message.key() != INTENT
    }
    assert retained.keys() == {b"a", b"c"}
    for key, (record, _) in retained.items():
        assert (record.partition, record.offset) == published[key]
        assert record.accepted > Acceptance()
        assert record.record.routes == ()
    assert retained[b"a"][1] == b"1"
    assert retained[b"c"][1] is None  # compaction forgets it
    assert retained[b"c"][0].is_deletion


def test_the_exchanges_of_a_connection_share_one_event():
    publisher, transaction = batch_publisher(SimpleNamespace(kafka="", topics=KafkaTopics())), Mock()
    publisher.write(
        transaction, publisher.prepare([publication("t", exchange=packet_id) for packet_id in (7, 0, 3)])
    )
    written = [call.args for call in transaction.produce.call_args_list]
    [value] = (value for topic, value, *_ in written if topic == KafkaTopics().session_requests)
    assert session_event.decode_event(value) == session_event.ExchangesChanged("connection", (7, 3))


def test_prepare_rejects_with_the_reason(cluster):
    publisher = batch_publisher(cluster, delayed_max=1)
    messages = [publication(topic) for topic in ("$delayed/x/t", "$delayed/1/t", "$delayed/1/t")]
    invalid, accepted, excess, oversize = publisher.prepare([*messages, publication("t", bytes(2 << 20))])
    assert "write $delayed/<seconds" in invalid.error
    assert "NETTY_MAX_PAYLOAD_SIZE" in oversize.error
    assert (accepted.message, excess) == (messages[1], DELAYED_QUOTA_EXCEEDED)


def test_a_spooled_delay_has_begun_and_passes_the_quota():
    publisher = batch_publisher(SimpleNamespace(kafka="", topics=KafkaTopics()), delayed_max=1)
    spooled = SpooledMessage("$delayed/9/t", b"", 1, False, [("published-at", b"1000")])
    found = [prepared.slot.due_header for prepared in publisher.prepare([spooled, spooled])]
    assert found == [delayed_record.due_header(10_000)] * 2
