"""Which changes of health `sluicemq up` prints."""

from admin.cluster.problems import Problem
from admin.stack.health_watch import HealthChanges

STARTING, FAILED = Problem("Sink a", "starting", "It starts."), Problem("Sink a", "failed", "It failed.")


def test_a_brief_problem_is_not_printed():
    changes = HealthChanges(7)
    assert changes.lines([FAILED], 0) + changes.lines([], 5) + changes.lines([FAILED], 10) == []


def test_a_start_is_printed_only_if_it_takes_too_long():
    changes = HealthChanges(7)
    assert changes.lines([STARTING], 0) + changes.lines([STARTING], 60) == []
    assert changes.lines([STARTING], 90) == ["Warning: It starts."]


def test_a_crash_loop_is_printed_once_and_then_its_recovery():
    changes = HealthChanges(7)
    lines = [line for now in range(30) for line in changes.lines([FAILED if now % 2 else STARTING], now)]
    assert lines == ["Warning: It failed."]
    assert changes.lines([], 30) + changes.lines([], 31) == ["Sink a has recovered."]
    assert changes.lines([FAILED], 40) + changes.lines([FAILED], 47) == ["Warning: It failed."]
