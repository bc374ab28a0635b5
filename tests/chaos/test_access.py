"""The verdict rejects any delivery outside a client's rules, and any session that a stranger gets or disturbs."""

import pytest

from tests.chaos.history import TAKEN_OVER, LoginVisit
from tests.chaos.steady_traffic import EVERYTHING, Traffic

ACCEPTED = {"accepted_at": 50.1}


@pytest.mark.parametrize(
    ("node", "is_entitled", "seen", "violation"),
    [
        ("gw1", True, ACCEPTED | {"received": ["bob/1", "bob"]}, None),
        ("gw1", True, ACCEPTED | {"received": ["bob/1", "ann/1"]}, "received ann/1"),
        ("gw1", True, {"is_refused": True}, "was refused its own session"),
        ("gw1", False, {"is_refused": True}, None),
        ("gw1", False, ACCEPTED, "was given another login's session"),
        ("edge1", False, ACCEPTED, None),
        ("edge1", False, ACCEPTED | {"session_present": True}, "was given another login's session"),
        ("edge1", False, ACCEPTED | {"received": ["bob/1"]}, "received bob/1"),
    ],
)
def test_a_visit_is_judged(node, is_entitled, seen, violation):
    traffic = Traffic()
    traffic.client().receive(EVERYTHING)
    traffic.history.logins = [LoginVisit("c0", node, "bob", "bob/#", is_entitled, 50, **seen)]
    assert [violation in text for text in traffic.violations()] == ([True] if violation else [])


@pytest.mark.parametrize(("ended_at", "violations"), [(250.01, 1), (249, 0)])
def test_a_refused_login_must_not_take_the_connection_over(ended_at, violations):
    traffic = Traffic()
    traffic.client().receive(EVERYTHING).leave(ended_at, TAKEN_OVER).connect(255)
    traffic.history.logins = [LoginVisit("c0", "gw1", "bob", "#", False, 250, is_refused=True)]
    assert len(traffic.violations()) == violations
