"""What one poll takes from a consumer that stops fetching while it holds a few records."""

from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, Message

from sluicemq.kafka_io.batches import poll_batch
from sluicemq.kafka_io.clients import PREFETCHED_RECORDS as FULL

RECORD = Message(partition=0, offset=0)
FETCH = 100


class Consumer:
    """Each wait brings one more fetch."""

    def __init__(self, held, round_trip=0):
        self.held, self.round_trip = held, round_trip

    def consume(self, most, _seconds):
        taken = min(most, self.held)
        self.held -= taken
        return [RECORD] * taken

    def poll(self, seconds):
        self.held = self.held or (FETCH if seconds > self.round_trip else 0)
        return next(iter(self.consume(1, 0)), None)


@pytest.mark.parametrize(
    ("held", "size", "seconds", "taken"),
    [
        pytest.param(0, 1_000, 1, FETCH, id="idle"),
        pytest.param(FULL - 1, 1_000, 1, FULL - 1, id="still fetching"),
        pytest.param(FULL, 1_000, 1, FULL + FETCH, id="stopped"),
        pytest.param(FULL, 1_000, 0, FULL, id="must not wait"),
        pytest.param(FULL, FULL, 1, FULL, id="no room"),
        pytest.param(FULL, FULL + 1, 1, FULL + 1, id="little room"),
    ],
)
def test_a_batch_includes_what_came_while_the_caller_was_busy(held, size, seconds, taken):
    assert len(poll_batch(Consumer(held), size, seconds).records) == taken


@pytest.mark.parametrize(("round_trip", "taken"), [(0.02, FULL + FETCH), (0.3, FULL + FETCH), (5, FULL)])
def test_the_wait_for_it_follows_a_slow_kafka_up_to_a_limit(round_trip, taken):
    assert len(poll_batch(Consumer(FULL, round_trip), 1_000, 0.1, round_trip).records) == taken


def test_a_new_fetch_stays_queued_while_librdkafka_plans_the_next(monkeypatch):
    consumer, held = Consumer(0), []
    monkeypatch.setattr("sluicemq.kafka_io.batches.sleep", lambda _: held.append(consumer.held))
    assert len(poll_batch(consumer, 1_000, 1).records) == FETCH
    assert held == [FETCH - 2]


@pytest.mark.parametrize(
    "then", [[], [Message(partition=0, offset=1, error=KafkaError(KafkaError._PARTITION_EOF))]]
)
def test_a_lone_record_does_not_wait_for_that(monkeypatch, then):
    consumer, sleep = Mock(poll=lambda _: RECORD, consume=Mock(side_effect=[[], then, []])), Mock()
    monkeypatch.setattr("sluicemq.kafka_io.batches.sleep", sleep)
    assert poll_batch(consumer, 1_000, 1).records == [RECORD]
    sleep.assert_not_called()
