"""Which destination topics count as unavailable (I11)."""

from contextlib import closing
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException

from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import destinations as module
from sluicemq.kafka_io.destinations import Destinations
from sluicemq.kafka_io.shared_clients import shared_clients
from sluicemq.kafka_io.topic_cache import TopicCache
from tests.sluicemq.kafka_io.mock_cluster import MockCluster

GOOD, BAD = TOPICS = [KafkaTopic(name, 1, {}) for name in ("good", "bad")]


@pytest.fixture
def brokers(monkeypatch):
    for name, seconds in {"_ELECTION": 0.0, "_LOOKUP": 60.0, "_LEADERLESS_LOOKUP": 60.0}.items():
        monkeypatch.setattr(module, name, seconds)
    with closing(MockCluster()) as cluster:
        for topic in TOPICS:
            cluster.create(topic.name)
        yield cluster


@pytest.mark.integration
def test_a_topic_is_unavailable_while_it_has_no_leader(brokers):
    cache = TopicCache(brokers.bootstrap)
    destinations = Destinations(brokers.bootstrap, cache)
    brokers.elect("bad", -1)
    assert destinations.unavailable(TOPICS) == {"bad"}
    brokers.elect("bad", 2)
    cache.refresh()
    assert destinations.unavailable(TOPICS) == set()


@pytest.mark.integration
@pytest.mark.parametrize(("failure", "expected"), [(None, set()), (KafkaNotReadyError("denied"), {"bad"})])
def test_a_deleted_topic_is_recreated_if_possible(brokers, monkeypatch, failure, expected):
    create = Mock(side_effect=failure)
    monkeypatch.setattr(module, "create_topics", create)
    brokers.fail_topic("bad", KafkaError.UNKNOWN_TOPIC_OR_PART)
    assert Destinations(brokers.bootstrap, TopicCache(brokers.bootstrap)).unavailable(TOPICS) == expected
    assert [call.args[1] for call in create.call_args_list] == [[BAD]]


def test_no_number_of_listed_topics_costs_a_request_and_an_unavailable_one_is_checked_once(
    brokers, monkeypatch
):
    many = [KafkaTopic(f"edge{number}", 1, {}) for number in range(600)]
    brokers.elect("bad", -1)
    cache = TopicCache(brokers.bootstrap)
    clients = shared_clients(brokers.bootstrap)
    listing = clients.topics(None, 60)
    listing |= {topic.name: listing["good"] for topic in many}
    with monkeypatch.context() as patch:
        patch.setattr(clients, "topics", lambda *_: listing)
        cache.refresh()
    destinations = Destinations(brokers.bootstrap, cache)
    assert destinations.unavailable(TOPICS) == {"bad"}
    monkeypatch.setattr(clients, "topics", Mock(side_effect=AssertionError))
    assert destinations.unavailable([*many, *TOPICS]) == {"bad"}


@pytest.fixture
def leaderless(brokers):
    """Destinations whose listing has no leader for BAD."""
    brokers.elect("bad", -1)
    cache = TopicCache(brokers.bootstrap)
    cache.refresh()
    return Destinations(brokers.bootstrap, cache)


@pytest.mark.integration
def test_an_unanswered_lookup_does_not_make_a_topic_available_again(brokers, leaderless, monkeypatch):
    monkeypatch.setattr(module, "_TRUSTED", 0.0)
    assert leaderless.unavailable(TOPICS) == {"bad"}
    lookup = Mock(side_effect=KafkaException(KafkaError(KafkaError._TIMED_OUT)))
    monkeypatch.setattr(shared_clients(brokers.bootstrap), "topics", lookup)
    assert leaderless.unavailable(TOPICS) == {"bad"}
    assert lookup.called


@pytest.mark.integration
def test_a_slow_lookup_confirms_that_a_topic_has_no_leader(brokers, leaderless, monkeypatch):
    clients = shared_clients(brokers.bootstrap)
    listing = clients.topics(None, 60)

    def answer_after_three_seconds(_only, seconds):
        if seconds < 3:
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT))
        return listing

    monkeypatch.undo()  # the real time limits
    monkeypatch.setattr(clients, "topics", answer_after_three_seconds)
    assert leaderless.unavailable(TOPICS) == {"bad"}


def test_overlapping_callers_keep_each_others_results(brokers, leaderless, monkeypatch):
    clients = shared_clients(brokers.bootstrap)
    listing = clients.topics(None, 60)

    def answer(only, _seconds):
        if only == "new":
            assert leaderless.unavailable([BAD]) == {"bad"}
        return listing | {"new": listing["good"]}

    monkeypatch.setattr(clients, "topics", answer)
    assert leaderless.unavailable([KafkaTopic("new", 1, {})]) == set()
    monkeypatch.setattr(clients, "topics", Mock(side_effect=AssertionError))
    assert leaderless.unavailable([BAD]) == {"bad"}


def test_an_outage_of_kafka_is_blamed_on_no_topic(monkeypatch):
    monkeypatch.setattr(module, "_LOOKUP", 0.05)
    refusing = "127.0.0.1:1"
    assert Destinations(refusing, TopicCache(refusing)).unavailable(TOPICS) == set()
