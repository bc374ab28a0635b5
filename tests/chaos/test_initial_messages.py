"""A returning client gets its queue before the answer to its next packet."""

import pytest

from tests.chaos.history import ROUTER
from tests.chaos.steady_traffic import EVERYTHING, Traffic

BACK_AT = 30


def returning(*, subscribes_at, queue_at, node="gw1"):
    """Messages 0 to 14 were published over 5 s before its return."""
    traffic = Traffic()
    client = traffic.client().leave(9).connect(BACK_AT, node)
    client.change("t", 1, BACK_AT + subscribes_at).receive(EVERYTHING, at=BACK_AT + queue_at)
    return traffic


def test_an_answer_that_overtakes_the_queue_is_a_violation():
    violations = returning(subscribes_at=0.1, queue_at=0.5).violations()
    assert len(violations) == 15
    assert "t#0 (sent at 10.0 s through gw1) was queued, and reached c0@gw1 at 30.5 s" in violations[0]


@pytest.mark.parametrize(
    "times",
    [
        pytest.param({"subscribes_at": 0.5, "queue_at": 0.1}, id="the queue comes first"),
        pytest.param({"subscribes_at": 2.1, "queue_at": 3}, id="the queue has stalled"),
        pytest.param({"subscribes_at": 0.1, "queue_at": 0.5, "node": "edge1"}, id="the edge spools"),
    ],
)
def test_what_is_documented_is_no_violation(times):
    assert returning(**times).violations() == []


def test_messages_that_a_failure_has_held_up_need_not_be_queued():
    traffic = returning(subscribes_at=0.1, queue_at=0.5)
    traffic.fail(ROUTER, "router", 10, seconds=15)
    assert traffic.violations() == []
