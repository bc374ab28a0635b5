"""What an owner writes for administrators and for unavailable topics, on the mock cluster."""

from contextlib import closing
from types import SimpleNamespace
from unittest.mock import Mock
from uuid import uuid4

import pytest
from confluent_kafka import KafkaException, TopicPartition

from coordinator.sessions import topic_removal
from coordinator.sessions.effects import Answer, Clear, Effect, RemoveTopic, Reply, Subscribe
from coordinator.sessions.removals import Removals
from coordinator.sessions.transactions import Transactions
from sluicemq.contracts import command_answer, removal_record, session_event, subscription_record
from sluicemq.contracts.command_answer import DONE, CommandAnswer
from sluicemq.contracts.kafka_topics import KafkaTopics, subscription_partition
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.session_census import Census
from sluicemq.contracts.session_event import Subscription
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import destinations
from sluicemq.kafka_io.clients import new_admin, new_consumer
from sluicemq.kafka_io.destinations import Destinations
from sluicemq.kafka_io.groups.role import GroupBatch
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.topic_cache import TopicCache
from sluicemq.kafka_io.transactions import fencing_producer
from tests.sluicemq.kafka_io.groups.batches import batch_on
from tests.sluicemq.kafka_io.mock_cluster import MockCluster

pytestmark = pytest.mark.integration

MEMBER, ALONE = Subscription("$share/g/a", 1), Subscription("b", 1)
EFFECTS: list[Effect] = [
    Subscribe("id", "gw1", MEMBER),
    Subscribe("id", "gw1", ALONE, "app"),
    Reply(CommandAnswer("k", DONE, (1, 1))),
]


TOPICS = KafkaTopics("tx")


@pytest.fixture
def brokers():
    with closing(MockCluster()) as cluster:
        creator = new_admin(cluster.bootstrap, {"allow.auto.create.topics": True})
        for topic in (*TOPICS.shared(), *TOPICS.of_node("gw1"), *TOPICS.of_node("gw2")):
            creator.list_topics(topic.name, timeout=60)
        yield cluster


@pytest.fixture
def commit(brokers, monkeypatch):
    monkeypatch.setattr(destinations, "_ELECTION", 0.0)
    monkeypatch.setattr(destinations, "_LOOKUP", 60.0)
    kafka = brokers.bootstrap
    context = SimpleNamespace(
        kafka=kafka,
        topics=TOPICS,
        destinations=Destinations(kafka, TopicCache(kafka)),
        partitions={TOPICS.subscriptions: 4},
    )
    ownership = SimpleNamespace(census=Census(1), removals=Removals(600_000), contested={"waiting": None})
    owned = SimpleNamespace(number=0, next_offset=7, confirmed_at_ms=0, ownership=ownership, deferred=[])
    with (
        closing(new_consumer(kafka)) as group,
        closing(Transactions(context, Mock(), Mock())) as work,
    ):
        batch = batch_on(fencing_producer(kafka, "id"), {0: owned}, kafka, group.consumer_group_metadata())
        yield lambda effects: work.commit(batch, [(owned, effects)])


def read(kafka: str, topic: str, partition: int) -> tuple[bytes, bytes]:
    """The first record of a partition."""
    consumer = new_consumer(kafka)
    consumer.assign([TopicPartition(topic, partition, 0)])
    message = consumer.poll(60)
    consumer.close()
    assert message is not None
    assert message.error() is None
    return message.key() or b"", message.value() or b""


def test_subscriptions_and_the_answer(brokers, commit):
    commit(EFFECTS)
    assert command_answer.decode(*read(brokers.bootstrap, TOPICS.command_answers, 0)).reasons == (1, 1)
    for subscription, kind, is_online in ((MEMBER, "device", False), (ALONE, "app", True)):
        partition = subscription_partition(subscription.filter, 4)
        record = subscription_record.decode(*read(brokers.bootstrap, TOPICS.subscriptions, partition))
        assert (record.subscribed_filter, record.kind, record.online) == (
            subscription.filter,
            kind,
            is_online,
        )


def test_responses_for_unavailable_topics_wait_and_stop_no_others(brokers, commit):
    healthy, offline = map(TOPICS.session_responses, ("gw1", "gw2"))
    for topic in (offline, TOPICS.command_answers):
        brokers.elect(topic, -1)
    refused = session_event.Rejected("connection", 0x97)
    commit([*EFFECTS, Answer("gw2", "late", refused), Answer("gw1", "served", refused)])
    assert read(brokers.bootstrap, healthy, 0)[0] == b"served"
    brokers.elect(offline, 2)
    assert read(brokers.bootstrap, offline, 0)[0] == b"late"


def test_a_commit_is_abandoned_when_its_topic_goes_offline_after_the_check(brokers, commit, monkeypatch):
    offline, begin = TOPICS.session_responses("gw2"), GroupBatch.commit

    def lose_leader(*arguments):
        brokers.elect(offline, -1)
        begin(*arguments)

    monkeypatch.setattr(destinations, "_TRUSTED", 0.0)
    monkeypatch.setattr(GroupBatch, "commit", lose_leader)
    with pytest.raises(KafkaNotReadyError, match=f"{offline} became unavailable"):
        commit([Answer("gw2", "late", session_event.Rejected("connection", 0x97))])


@pytest.fixture
def delete(monkeypatch):
    monkeypatch.setattr(topic_removal, "topic_ids", lambda _, names: {name: uuid4() for name in names})
    monkeypatch.setattr(topic_removal, "delete_topics", delete := Mock())
    return delete


def test_a_topic_that_cannot_be_deleted_now_stays_marked_and_stops_no_connect(brokers, commit, delete):
    delete.side_effect = KafkaNotReadyError("timed out")
    answer = Answer("gw1", "served", session_event.Rejected("connection", 0x97))
    for _ in range(2):
        commit([answer, RemoveTopic("app")])
    assert delete.call_count == 1
    assert read(brokers.bootstrap, TOPICS.session_responses("gw1"), 0)[0] == b"served"
    end = Offsets(brokers.bootstrap).end(TOPICS.removed_applications)
    [last] = RangeReader(brokers.bootstrap).latest(TOPICS.removed_applications, 0, 0, end)
    assert removal_record.decode(last.key(), last.value()) == ("app", removal_record.DELETING)


def test_no_topic_is_deleted_for_a_waiting_client_or_by_a_replaced_owner(commit, delete, monkeypatch):
    commit([RemoveTopic("waiting")])
    monkeypatch.setattr(GroupBatch, "commit", Mock(side_effect=KafkaException("fenced")))
    with pytest.raises(KafkaException):
        commit([RemoveTopic("app")])
    delete.assert_not_called()


def test_a_replaced_owner_clears_no_queue(brokers, commit, monkeypatch):
    def written():
        offsets = Offsets(brokers.bootstrap, committed=False)
        return sum(offsets.end(TOPICS.persisted, number) for number in range(4))

    with monkeypatch.context() as patch:
        patch.setattr(GroupBatch, "commit", Mock(side_effect=KafkaException("fenced")))
        with pytest.raises(KafkaException):
            commit([Clear("id")])
    assert not written()
    commit([Clear("id")])
    assert read(brokers.bootstrap, TOPICS.persisted, partition_of(b"id", 4)) == (b"id", b"")
