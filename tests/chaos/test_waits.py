"""Blocked service is a violation, and so is a receiver that needs an excuse for most of its messages."""

import pytest

from tests.chaos.history import ABANDONED, EDGE, GATEWAY, NEVER, SINK, Connection, DropCounts
from tests.chaos.steady_traffic import GROUP, Traffic
from tests.chaos.verdict import judge

ASKED_AT = 209


def connack(traffic, at):
    traffic.client("other").leave(100).connect(at).session.connections[-1].opened_at = ASKED_AT


def connack_after_refusals(traffic, at):
    client = traffic.client("other").leave(100)
    client.session.connections += [
        Connection("gw1", second, ended_at=second) for second in range(ASKED_AT, at)
    ]
    client.connect(at).session.connections[-1].opened_at = at - 0.1


def suback(traffic, at):
    traffic.client("other").change("more", 1, ASKED_AT).session.changes[-1].acknowledged_at = at


def suback_after_clean_sessions(traffic, at):
    for start in range(ASKED_AT, at):
        session = traffic.client("other", is_persistent=False).leave(start + 1).session
        session.client, [change] = "clean", session.changes
        change.sent_at, change.acknowledged_at = start, NEVER
    change.acknowledged_at = at


def puback(traffic, at):
    traffic.messages[-1].acknowledged_at = at


def takeover(traffic, at):
    client = traffic.client("other").leave(ASKED_AT - 1, ABANDONED).connect(ASKED_AT, "gw2")
    client.session.connections[0].closed_at = at


@pytest.mark.parametrize(
    "answer", [connack, connack_after_refusals, suback, suback_after_clean_sessions, puback, takeover]
)
@pytest.mark.parametrize(
    ("failure", "seconds"), [(None, 30), ((SINK, "sink"), 30), ((GATEWAY, "gw2"), 60), ((EDGE, "edge1"), 60)]
)
def test_an_answer_is_due_after_some_healthy_time(answer, failure, seconds):
    for margin, late in ((-1, 0), (1, 1)):
        traffic = Traffic()
        answer(traffic, ASKED_AT + seconds + margin)
        if failure:
            traffic.fail(*failure, ASKED_AT + 5, seconds=20)
        assert traffic.result() == (late, {})


@pytest.mark.parametrize("answer", [connack, suback, takeover])
def test_the_drain_waits_for_an_answer_until_it_is_due(answer):
    traffic = Traffic()
    answer(traffic, NEVER)
    assert [len(judge(traffic.history).awaited(ASKED_AT + seconds)) for seconds in (29, 31)] == [1, 0]


def test_a_publisher_that_is_away_does_not_wait():
    traffic = Traffic()
    puback(traffic, 301)
    traffic.history.publishers["t"] = traffic.client("other").leave(210).connect(300).session.client
    assert traffic.result() == (0, {})


@pytest.mark.parametrize(("received", "violations"), [(0, 1), (1, 1), (4, 0)])
def test_frequent_unsubscribes_do_not_excuse_most_messages(received, violations):
    traffic = Traffic()
    client = traffic.client()
    for first in range(0, 200, 8):
        client.receive(range(first, first + received))
        client.change("t", None, first + 17.5).change("t", 1, first + 17.6)
    assert traffic.result()[0] == violations


def test_members_that_keep_leaving_do_not_excuse_a_group_that_gets_nothing():
    traffic = Traffic(2)
    traffic.client(GROUP)
    for at in range(20, 230, 10):
        traffic.client(GROUP, is_persistent=False).leave(at)
    assert traffic.violations() == [
        f"{GROUP} needs excuses for 200 of the 200 messages that it was ready for"
    ]


@pytest.mark.parametrize("node", ["gw1", "gw2"])
def test_a_client_that_stays_connected_misses_nothing_although_it_is_counted(node):
    """It returns to 18 messages, and more push them out of the store while a gateway fails."""
    traffic = Traffic(stored=20)
    traffic.client().leave(9).connect(27.5).receive(range(4)).receive(range(18, 200), at=70)
    traffic.fail(GATEWAY, node, 28, seconds=40)
    traffic.history.drops = [DropCounts(at, 14, {}) for at in (75, 300)]
    assert sum("is missing for" in violation for violation in traffic.violations()) == 14
