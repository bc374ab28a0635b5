"""A query reports only to a topic that it may write."""

import queue

import pytest

from routing import report_log
from routing.report_log import ReportLog
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.clients import new_producer


@pytest.mark.integration
def test_reports_need_their_acls_and_arrive_from_then_on(mock_kafka, unique, monkeypatch):
    topic, denied = KafkaTopics(unique("reports")).of_drops(), ["Write on topic t"]
    producer = new_producer(mock_kafka, {"allow.auto.create.topics": True})
    producer.produce(topic.name, b"earlier", partition=0)
    assert producer.flush(60) == 0
    monkeypatch.setattr(report_log, "denied_topics", lambda *_, **__: denied)
    monkeypatch.setattr(report_log, "_POLL", 0.01)
    log, taken = ReportLog(mock_kafka, topic), queue.SimpleQueue()
    assert log.prepare() is None
    assert log.error == f"cannot report to {topic.name}: grant this user Write on topic t"
    denied.clear()
    assert (log.prepare(), log.error) == (topic.name, None)
    with log.following(taken.put, lambda: True):
        producer.produce(topic.name, b"new", partition=0)
        assert producer.flush(60) == 0
        assert taken.get(timeout=60) == b"new"
