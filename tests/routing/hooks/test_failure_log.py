"""What the driver makes of the reports of failing hooks."""

import msgspec
import pytest
from prometheus_client import CollectorRegistry

from routing.hooks.failure_log import WARNING_SECONDS, FailureLog, FailureTally
from sluicemq.contracts.drop_record import HOOK_FAILURE, Drop
from sluicemq.contracts.hook_failure_record import HookFailure
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.clients import new_producer


def failure(offset, partition=0, topic="s/1"):
    return HookFailure("rule alarms", topic, partition, offset, "BAD_JSON")


def test_a_message_that_is_routed_again_counts_once():
    tally, registry = FailureTally(), CollectorRegistry()
    registry.register(tally)
    for reported in (failure(4), failure(7), failure(4), failure(7), failure(2, partition=1, topic="s/2")):
        tally.add(reported)
    assert registry.get_sample_value("sluicemq_router_hook_failures_total", {"hook": "rule alarms"}) == 3
    labels = {"hook": "rule alarms", "topic": "s/2", "partition": "1"}
    assert registry.get_sample_value("sluicemq_router_hook_last_failure_offset", labels) == 2


@pytest.mark.integration
def test_only_a_failure_that_loses_the_message_is_a_drop(mock_kafka, unique, monkeypatch):
    monkeypatch.setattr("routing.report_log.denied_topics", lambda *_, **__: [])
    topics, drops = KafkaTopics(unique("hooks")), []
    producer = new_producer(mock_kafka, {"allow.auto.create.topics": True})
    producer.list_topics(topics.of_hook_failures().name, timeout=60)
    log = FailureLog(mock_kafka, topics)
    name = log.reports.prepare()
    with log.following(lambda: True, drops.append):
        for reported in (
            failure(4),
            HookFailure("transformations[0]", "a", 1, 5, "BAD_JSON", is_dropped=True),
        ):
            producer.produce(name, msgspec.json.encode(reported), partition=0)
        assert producer.flush(60) == 0
    assert drops == [Drop(HOOK_FAILURE, 1, 5)]


def test_status_names_the_last_failure_for_a_while_and_only_the_log_has_its_topic(caplog):
    now = 0.0
    tally = FailureTally(lambda: now)
    assert tally.failure() is None
    tally.add(failure(7, topic="s/\x1b[2J"))
    assert tally.failure().reason == (
        "rule alarms failed with BAD_JSON on a message (partition 0, offset 7; 1 in all)"
    )
    tally.log()
    assert "on s/\\x1b[2J (partition 0" in caplog.text
    now += WARNING_SECONDS
    assert tally.failure() is None


def test_the_log_has_the_first_and_the_last_of_many_failures(caplog):
    now = 0.0
    tally = FailureTally(lambda: now)
    for offset in range(5):
        tally.add(failure(offset))
        tally.log()
        now += 1
    for _ in range(2):
        now += 60
        tally.log()
    assert [line.partition("(")[2] for line in caplog.messages] == [
        "partition 0, offset 0; 1 in all)",
        "partition 0, offset 4; 5 in all)",
    ]
