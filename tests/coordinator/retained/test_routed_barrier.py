"""Markers on a mock Kafka. A thread answers them in place of the router, on a downlink in place of a log."""

import asyncio

import pytest

from coordinator.retained.routed_barrier import RoutedBarrier, Waiter
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.drain_barrier import DrainBarrier
from tests.sluicemq.kafka_io.test_drain_barrier import answering


@pytest.mark.integration
async def test_an_unanswered_marker_is_sent_again_and_an_answer_is_remembered(
    mock_kafka, unique, monkeypatch
):
    topics, passed = KafkaTopics(unique("routed")), asyncio.Event()
    log, creator = topics.downlink("n1"), new_producer(mock_kafka, {"allow.auto.create.topics": True})
    for name in (topics.publishes, log):
        creator.list_topics(name, timeout=60)
    original = DrainBarrier._await_answers

    def time_out_once(self, consumer, expected, generation, _is_over):
        monkeypatch.setattr(DrainBarrier, "_await_answers", original)
        original(self, consumer, expected, generation, lambda: True)

    monkeypatch.setattr(DrainBarrier, "_await_answers", time_out_once)
    barrier = RoutedBarrier(mock_kafka, topics)
    with answering(mock_kafka, topics):
        barrier.enter(Waiter(log, passed.set, lambda: True))
        await asyncio.wait_for(passed.wait(), 60)
    await barrier.stop()
    assert [barrier.has_passed(name, 0, at) for name, at in ((log, 0), (log, 2), ("other", 0))] == [
        True,
        False,
        False,
    ]
