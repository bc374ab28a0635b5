"""Which changes of health `sluicemq up` prints."""

from admin.cluster.problems import Problem
from admin.stack.health_watch import HealthChanges

FAILING, FAILED = Problem("Sink a", "query", "Its batches fail."), Problem("Sink a", "failed", "It failed.")


def test_a_brief_problem_is_not_printed():
    changes = HealthChanges(7)
    assert changes.lines([FAILING], 0) + changes.lines([], 5) + changes.lines([FAILING], 10) == []


def test_a_crash_loop_is_printed_once_and_then_its_recovery():
    changes = HealthChanges(7)
    lines = [line for now in range(30) for line in changes.lines([FAILED if now % 2 else FAILING], now)]
    assert lines == ["Warning: It failed.", "Warning: Its batches fail."]
    assert changes.lines([], 30) + changes.lines([], 31) == ["Sink a has recovered."]
    assert changes.lines([FAILED], 40) + changes.lines([FAILED], 47) == ["Warning: It failed."]


def test_a_security_warning_that_ends_is_not_a_recovery():
    changes = HealthChanges(0, reports_recovery=False)
    assert changes.lines([Problem("Gateway gw1", "unauthenticated", "Open.")], 0) == ["Warning: Open."]
    assert changes.lines([], 1) == []
