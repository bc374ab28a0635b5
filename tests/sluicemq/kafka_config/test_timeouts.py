"""Limits follow the measured round trip, and retries spread out."""

from unittest.mock import Mock

from sluicemq.kafka_config import timeouts
from sluicemq.kafka_config.timeouts import Backoff, RoundTrip, round_trip
from sluicemq.kafka_io import KafkaConnection


def measured(*samples):
    found = RoundTrip(request_seconds=10.0)
    for seconds in samples:
        found.observe(seconds)
    return found


def test_limits_are_unchanged_on_a_quick_kafka():
    assert measured().limit(1.5) == 1.5
    assert measured().patience() == 20.0


def test_limits_rise_and_fall_with_the_round_trip():
    slow = measured(0, 0, 2.0, 2.0, 2.0)
    assert (slow.is_slow, slow.limit(1.0, round_trips=3), slow.patience()) == (True, 7.0, 28.0)
    for _ in range(3):
        slow.observe(0)
    assert (slow.is_slow, slow.limit(1.0)) == (False, 1.0)


def test_a_quota_extends_the_limits_until_the_next_answer_is_overdue(monkeypatch):
    monkeypatch.setattr(timeouts, "time", Mock(monotonic=(now := Mock(return_value=100.0))))
    throttled = measured()
    for seconds in 8.0, 1.0:  # of two producers
        throttled.observe_throttle(seconds)
    now.return_value = 117.0
    assert throttled.limit(5.0) == 13.0
    now.return_value = 118.0
    assert throttled.limit(5.0) == 5.0


def test_one_answer_after_an_outage_is_not_slowness():
    assert not measured(0.001, 600.0).is_slow


def test_a_process_has_one_measurement_for_each_cluster():
    assert round_trip("127.0.0.1:1") is round_trip(KafkaConnection("127.0.0.1:1"))
    assert round_trip("127.0.0.1:1") is not round_trip("127.0.0.1:2")


def test_pauses_double_up_to_a_limit_and_start_over_after_a_success():
    backoff = Backoff(first=1.0, longest=4.0)
    for most in (1.0, 2.0, 4.0, 4.0):
        assert most / 2 <= backoff.pause() <= most
    backoff.reset()
    assert backoff.pause() <= 1.0
    assert len({Backoff().pause() for _ in range(10)}) > 1
