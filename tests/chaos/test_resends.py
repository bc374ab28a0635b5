"""A message whose PUBACK has not reached the node must come again, with DUP."""

import pytest

from tests.chaos.history import GATEWAY, ROUTER
from tests.chaos.steady_traffic import Traffic


def returning(traffic, *, unsubscribes=False):
    """The PUBACK for the last message is lost."""
    client = traffic.client().receive(range(199)).receive([199], is_unacknowledged=True)
    if unsubscribes:
        client.change("t", None, 209.5)
    return client.leave(210).connect(211)


@pytest.mark.parametrize("unsubscribes", [False, True])
@pytest.mark.parametrize(("again", "dup", "violations"), [([199], True, 0), ([199], False, 1), ([], True, 1)])
def test_it_is_resent_even_after_an_unsubscribe(unsubscribes, again, dup, violations):
    traffic = Traffic()
    returning(traffic, unsubscribes=unsubscribes).receive(again, dup=dup)
    assert len(traffic.violations()) == violations


@pytest.mark.parametrize(
    ("role", "at", "violations"), [(GATEWAY, 210, 0), (GATEWAY, 150, 1), (ROUTER, 210, 1)]
)
def test_only_a_nodes_failure_can_hide_that_it_was_sent(role, at, violations):
    traffic = Traffic()
    returning(traffic).receive([199])
    traffic.fail(role, "gw1" if role == GATEWAY else role, at)
    assert len(traffic.violations()) == violations


@pytest.mark.parametrize(("at", "violations"), [(100, 0), (110, 1)])
def test_a_failure_after_the_next_new_message_hides_nothing(at, violations):
    traffic = Traffic()
    client = traffic.client().receive(range(89)).receive([89], is_unacknowledged=True)
    client.leave(99.5).connect(100).receive(range(90, 200))
    traffic.fail(GATEWAY, "gw2", at)
    assert len(traffic.violations()) == violations


@pytest.mark.parametrize(
    ("forgotten", "at", "ids_recur", "violations"),
    [(198, 290, True, 0), (198, 300, True, 1), (197, 290, True, 1), (198, 290, False, 1)],
)
def test_a_node_may_wait_a_minute_only_for_the_latest_packet_id(forgotten, at, ids_recur, violations):
    traffic = Traffic(has_few_packet_ids=ids_recur)
    client = traffic.client().receive(range(forgotten)).receive([forgotten], is_forgotten=True)
    client.receive(range(forgotten + 1, 199)).receive([199], at=at)
    assert len(traffic.violations()) == violations
