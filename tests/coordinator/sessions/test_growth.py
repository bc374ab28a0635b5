"""Counting sessions for the quotas, and state that must not grow with reconnects."""

from coordinator.sessions.counts import SessionCounts
from sluicemq.contracts.session_census import Census
from tests.coordinator.sessions.test_ownership import ID, left, run, said, willing


def test_other_owners_are_asked_only_near_a_limit(monkeypatch):
    monkeypatch.setattr(SessionCounts, "_read", lambda *_: Census(7, 7))
    counts = SessionCounts("unused", "group", "topic", 4, Census(1_000_000, 10_000))
    found = []
    for own in (Census(1_000, 10), Census(25_000, 10), Census(1_000, 250)):
        counts.update({0: own}, has_events=True)
        found.append([usage.used for usage in counts.usage()])
    assert found == [[4_000, 40], [25_007, 17], [1_007, 257]]


def test_a_reconnect_loop_leaves_few_deadlines_and_keeps_those_of_others():
    ownership, _ = run()
    for number in range(2_100):
        client_id = ID if number else "other"
        ownership.apply(client_id, willing(str(number), expiry=600, delay=300, at_ms=number), number)
        ownership.apply(client_id, left(str(number), at_ms=number), number)
    assert max(len(ownership._expiries), len(ownership._wills._due)) < 1_100
    assert said(ownership.expire(400_000)) == ["will of 0", "will of 2099"]
    ownership.expire(700_000)
    assert ownership.census == Census()
