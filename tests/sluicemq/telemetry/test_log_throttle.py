"""The interval between log lines."""

from sluicemq.telemetry.log_throttle import LogThrottle


def test_the_first_line_passes_and_suppressed_ones_do_not_prolong_the_interval():
    assert list(filter(LogThrottle(10).allows, [0, 1, 9, 10, 19, 35, 44, 45])) == [0, 10, 35, 45]
