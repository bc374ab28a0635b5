"""A cluster gets its ordering rules once, however its creation goes."""

import threading
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest

from admin.errors import AdminError
from admin.kafka_topics import topic_administration
from admin.topic_ordering import establish_rules
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.contracts.ordering import OrderingRules
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.ordering import propose_rules, read_rules
from sluicemq.kafka_io.writing import Writer

pytestmark = pytest.mark.integration

OWN, NONE = OrderingRules(("devices/{id}/#",)), OrderingRules()


@pytest.fixture
def names(unique):
    return KafkaTopics(unique("ordering"))


@pytest.fixture
def administration(kafka):
    with topic_administration(kafka.bootstrap) as administration:
        yield administration


def test_one_of_several_concurrent_creators_wins(kafka, names):
    proposals = [OWN, NONE, OrderingRules(("a/#",))]
    together = threading.Barrier(len(proposals), timeout=60)

    def create(rules):
        with topic_administration(kafka.bootstrap) as administration:
            together.wait()
            establish_rules(administration, names, rules)

    with ThreadPoolExecutor() as pool:
        outcomes = {rules: pool.submit(create, rules) for rules in proposals}
    assert outcomes.pop(read_rules(kafka.bootstrap, names)).exception() is None
    assert all("cannot change" in str(outcome.exception()) for outcome in outcomes.values())


@pytest.mark.parametrize("rules", [OWN, NONE])
def test_an_interrupted_creation_continues(kafka, administration, names, monkeypatch, rules):
    with monkeypatch.context() as patch:
        patch.setattr("admin.topic_ordering.propose_rules", Mock(side_effect=KeyboardInterrupt))
        with pytest.raises(KeyboardInterrupt):
            establish_rules(administration, names, None)
    establish_rules(administration, names, rules)  # and stops before the other topics
    establish_rules(administration, names, None)
    assert read_rules(kafka.bootstrap, names) == rules


@pytest.mark.parametrize("existing", ["publishes", "retained"])
def test_an_existing_cluster_keeps_its_mapping(kafka, administration, names, existing):
    administration.create([KafkaTopic(getattr(names, existing), 1), KafkaTopic(names.states, 1)])
    assert establish_rules(administration, names, None) == []
    with pytest.raises(AdminError, match="rules are 'none'"):
        establish_rules(administration, names, OWN)
    assert read_rules(kafka.bootstrap, names) == NONE


def test_a_damaged_record_is_not_skipped(kafka, administration, names):
    administration.create([KafkaTopic(names.states, 1)])
    writer = Writer(kafka.bootstrap)
    writer.write(names.states, b"ordering/manual", b"{")
    propose_rules(kafka.bootstrap, names, OWN)
    with pytest.raises(KafkaNotReadyError, match="ordering/manual"):
        read_rules(kafka.bootstrap, names)
    writer.write(names.states, b"ordering/manual", None)
    assert read_rules(kafka.bootstrap, names) == OWN
