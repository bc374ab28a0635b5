"""The order of waiting clients, in a simulated overload."""

import random

import pytest

from edge.gateway.admission.waiting_list import OLDEST_SHARE, RECENT_SECONDS, WaitingList


def serve(waiting):
    item = waiting.next()
    waiting.serve(item)
    return item


def test_recent_clients_are_served_in_order():
    waiting = WaitingList()
    for number in range(100):
        waiting.add(number, number / 1_000)
    assert waiting.advance(RECENT_SECONDS / 2) == []
    assert [serve(waiting) for _ in range(100)] == list(range(100))


def test_overdue_clients_follow_the_recent_ones_newest_first():
    waiting = WaitingList()
    for name, at in (("a", 0), ("b", 0), ("c", 5), ("d", 5)):
        waiting.add(name, at)
    assert waiting.advance(5) == ["a", "b"]
    assert list(waiting) == ["a", "b", "c", "d"]
    assert [serve(waiting) for _ in range(4)] == ["c", "d", "b", "a"]


@pytest.mark.parametrize("overload", [2, 10, 50])
def test_more_arrivals_do_not_lower_the_useful_rate_and_a_patient_client_gets_in(overload):
    """A connect takes 0.5 s, clients wait 5 s, and ten start per second."""
    waiting, dice, useful, patient_at = WaitingList(), random.Random(overload), 0, None
    leaves_at = {}
    for tick in range(1_200):
        now = tick / 10
        for number in range(overload):
            leaves_at[tick, number] = now + dice.uniform(4.9, 5.1)
            waiting.add((tick, number), now)
        if tick == 200:
            leaves_at["patient"] = float("inf")
            waiting.add("patient", now)
        waiting.advance(now)
        while leaves_at[waiting.next()] < now:
            waiting.discard(waiting.next())
        served = serve(waiting)
        useful += leaves_at[served] > now + 0.5
        patient_at = now if served == "patient" else patient_at
    assert useful >= 1_200 * (1 - 1 / OLDEST_SHARE)
    assert patient_at < 30
