"""The records of an integration's workers become one entry, and warnings only when messages are held up."""

from dataclasses import replace

import pytest

from admin.api.metrics import IntegrationWorkers
from admin.cluster.integrations import integrations_of
from admin.cluster.problems import problems
from sluicemq.contracts.state_record import FailingCheck
from tests.admin.cluster.fakes import WEBHOOK, FakeParts


def worker(name, state="running", failing_seconds=None, **fields):
    if failing_seconds is not None:
        fields["failing"] = (FailingCheck("target", "HTTP 503", WEBHOOK.at_ms - 1000 * failing_seconds),)
    return replace(WEBHOOK, worker=name, state=state, **fields)


A, SPARE = worker("a"), worker("b", "standby", backlog=None)


def after(*steps):
    """A step is a report, or seconds that pass."""
    fakes = FakeParts()
    for step in steps:
        if isinstance(step, int):
            fakes.states.clock.now += step
        else:
            fakes.states.say(step)
    return fakes


CASES = {
    "with a standby": ([A, 1, SPARE], ("running", "a", ["b"]), None),
    "a takeover": ([A, SPARE, 2, worker("b")], ("running", "b", []), None),
    "a replaced pod": ([A, 60, worker("c", "starting")], ("starting", "c", []), None),
    "a lost standby": ([SPARE, 60, A], ("running", "a", []), None),
    "a handover": ([worker("a", "stopped"), 1, SPARE], ("standby", None, ["b"]), None),
    "a new standby": ([replace(SPARE, started_at_ms=SPARE.at_ms)], ("standby", None, ["b"]), None),
    "no takeover": ([A, 90, SPARE], ("standby", None, ["b"]), "has no active worker"),
    "a short failure": ([worker("a", "retrying", 3)], ("retrying", "a", []), None),
    "a dead target": (
        [worker("a", "retrying", 120), 1, SPARE],
        ("retrying", "a", ["b"]),
        "has been retrying on worker a for 2 minutes: HTTP 503",
    ),
    "a failing standby": (
        [A, 1, worker("b", "retrying", 60, backlog=None)],
        ("running", "a", []),
        "retrying on worker b",
    ),
    "a failing worker was replaced": ([worker("c", "retrying", 99), 60, A], ("running", "a", []), None),
    "all are lost": ([A, SPARE, 60], ("silent", None, []), "--forget-integration alarms"),
    "stopped": ([A, 60, worker("b", "stopped")], ("stopped", None, []), "is stopped"),
}


@pytest.mark.parametrize(("steps", "shown", "warning"), CASES.values(), ids=CASES)
def test_state_and_warning(steps, shown, warning):
    view = after(*steps).states.view
    [integration] = integrations_of(view)
    assert (integration.state, integration.worker, integration.standbys) == shown
    assert integration.backlog == (WEBHOOK.backlog if integration.worker else None)
    warnings = [problem.text for problem in problems(view) if problem.component == "Integration alarms"]
    assert [warning in text for text in warnings] == ([True] if warning else [])
    [metric] = IntegrationWorkers(view).collect()
    assert [sample.value == 0 for sample in metric.samples] == [integration.state in ("silent", "stopped")]


def test_only_old_records_of_replaced_workers_are_deleted():
    fakes = after(A, replace(A, name="unserved"), 3600, worker("b", "stopped"), 60, worker("c"))
    fakes.cluster.recent.take()
    assert fakes.states.forgotten == [b"integration/alarms/a"]
