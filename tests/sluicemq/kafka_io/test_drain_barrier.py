"""I17: markers on a slow Kafka. A thread answers them in place of a query."""

import threading
from contextlib import closing, contextmanager
from unittest.mock import Mock

import pytest
from confluent_kafka import TopicPartition

from bench.relay import KafkaRelay
from sluicemq.contracts import removal_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.routed_record import TOPIC
from sluicemq.formats import headers as h
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.kafka_config.timeouts import RoundTrip
from sluicemq.kafka_io import drain_barrier
from sluicemq.kafka_io.clients import new_consumer, new_producer
from sluicemq.kafka_io.drain_barrier import DrainBarrier

pytestmark = pytest.mark.integration

GENERATION = 3


def answer_to(marker):
    numbers = {h.PROBE: 0, h.TABLE_PARTITION: 0, h.TABLE_VERSION: 0, h.GENERATION: GENERATION}
    route = {TOPIC: PROBE_KEY, h.ID: f"{marker.partition()}:{marker.offset()}", h.FILTER: PROBE_KEY}
    return [(name, str(value).encode()) for name, value in (numbers | route).items()]


@contextmanager
def answering(kafka, topics):
    stopping, producer = threading.Event(), new_producer(kafka)

    def answer():
        with closing(new_consumer(kafka, {"fetch.wait.max.ms": 10})) as consumer:
            consumer.assign([TopicPartition(topics.publishes, number, 0) for number in range(4)])
            while not stopping.is_set():
                if (marker := consumer.poll(0.05)) is not None:
                    producer.produce(topics.downlink("n1"), b"", partition=0, headers=answer_to(marker))
        producer.flush(60)

    thread = threading.Thread(target=answer)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()


@pytest.fixture
def topics(unique):
    return KafkaTopics(unique("barrier"))


@pytest.fixture
def relay(mock_kafka, topics):
    creator = new_producer(mock_kafka, {"allow.auto.create.topics": True})
    for name in (topics.publishes, topics.downlink("n1")):
        creator.list_topics(name, timeout=60)
    with KafkaRelay(mock_kafka) as relay:
        yield relay


def test_the_wait_for_an_answer_grows_with_the_round_trip(mock_kafka, relay, topics, monkeypatch):
    monkeypatch.setattr(RoundTrip, "seconds", 2.1)
    relay.round_trip = 0.1
    with (
        answering(mock_kafka, topics),
        closing(DrainBarrier(relay.bootstrap, topics, lambda: False)) as barrier,
    ):
        assert barrier.passed(GENERATION, 0.0) == dict.fromkeys(range(4), 0)


@pytest.mark.usefixtures("relay")
def test_an_ended_applications_topic_needs_no_proof_unless_the_client_returns(mock_kafka, topics):
    producer = new_producer(mock_kafka, {"allow.auto.create.topics": True})
    producer.list_topics(topics.application("app"), timeout=60)

    def schedule(value):
        producer.produce(topics.removed_applications, value, b"app", 1)
        assert producer.flush(60) == 0

    schedule(removal_record.encode(0))
    with closing(DrainBarrier(mock_kafka, topics, lambda: False)) as barrier:
        barrier._answered = answered = Mock(return_value={})

        def proven():
            answered.reset_mock()
            assert barrier.passed(GENERATION, 60.0) == {}
            return set().union(*(call.args[0] for call in answered.call_args_list))

        assert proven() == {topics.downlink("n1")}
        answered.side_effect = lambda *_: schedule(None) or {}
        assert proven() == {topics.downlink("n1"), topics.application("app")}


def test_a_timeout_makes_no_new_client(mock_kafka, relay, topics, monkeypatch):
    consumers = Mock(wraps=new_consumer)
    monkeypatch.setattr(drain_barrier, "new_consumer", consumers)
    with closing(DrainBarrier(relay.bootstrap, topics, lambda: False)) as barrier:
        assert not any(barrier.is_live(GENERATION, 0.1) for _ in range(3))
        with answering(mock_kafka, topics):
            assert barrier.is_live(GENERATION, 60.0)
    assert consumers.call_count == 1
