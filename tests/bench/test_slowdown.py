"""The measures of the `slow-kafka` bench."""

from bench.slowdown import Attempt, Observations


def test_only_first_arrivals_before_the_end_count_and_only_acknowledged_messages_are_missing():
    arrived = {"clean": {0: 1.0, 1: 12.0}, "shared": {0: 1.5}}
    seen = Observations(sent_at=[0.0, 1.0, 2.0], acknowledged={0, 1}, arrived_at=arrived)
    assert seen.delivered("clean", before=10.0) == 1
    assert (seen.missing, seen.unacknowledged) == (1, 1)
    assert seen.deliveries_normal_after(10.0) == 2.0
    assert seen.deliveries_normal_after(20.0) == 0


def test_a_late_or_failed_connect_is_not_granted():
    seen = Observations(attempts=[Attempt(0, 8), Attempt(3, 31), Attempt(6, None), Attempt(90, 0.1)])
    assert seen.granted(first=3, within=30) == 1
