"""QoS 0 may be late only if it was on its way to Kafka when its gateway failed."""

import pytest

from tests.chaos.history import GATEWAY
from tests.chaos.test_verdict import ORDER, Run


@pytest.mark.parametrize(
    ("failed_after", "other_node", "is_excused"),
    [(0.5, "gw2", True), (2, "gw2", False), (-0.5, "gw2", False), (0.5, "gw1", False)],
)
def test_only_the_second_before_the_failure_is_excused(failed_after, other_node, is_excused):
    run = Run(0)
    run.fail(GATEWAY, "gw1", run.messages[1].sent_at + failed_after)
    run.history.failures[0].ended_at = run.messages[2].sent_at
    run.messages[2].sent_through[:] = [other_node]
    run.client().receive(0, 2, 1, 3, 4)
    assert run.found() == ([] if is_excused else [(ORDER, 1)])


def test_nothing_that_is_published_after_the_failure_may_pass_it():
    run = Run(0)
    run.fail(GATEWAY, "gw1", run.messages[1].sent_at + 0.5)
    run.messages[2].sent_through[:] = ["gw2"]
    run.client().receive(0, 2, 1, 3, 4)
    assert run.found() == [(ORDER, 1)]
