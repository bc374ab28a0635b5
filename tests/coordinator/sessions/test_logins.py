"""A persistent session belongs to the login that made it, until it is handed over."""

from dataclasses import replace

import pytest

from coordinator.sessions.effects import Answer, Store
from sluicemq.contracts import session_record
from sluicemq.contracts.login import NO_LOGIN, Login, RefusedLogin
from sluicemq.contracts.session_event import (
    HAND_OVER,
    CommandGiven,
    LoginChecked,
    LoginCheckRequested,
    Rejected,
)
from tests.coordinator.sessions.test_ownership import ID, connect, ended, run, subscribed

ANN, BOB, CAT = Login("basic:ann"), Login("basic:bob"), Login("jwt:cat")
PUMP, VALVE = Login("x509:fleet", "pump"), Login("x509:fleet", "valve")


def of(login, connection, expiry=60, **fields):
    event = connect(connection, expiry=expiry, **fields)
    return replace(event, credentials=login.credentials, subject=login.subject, address="192.0.2.7")


def offline(login):
    return of(login, "a"), subscribed("a", "t"), ended("a")


def handed(successor, holder=ANN):
    return CommandGiven("k", HAND_OVER, holder=holder.credentials, successor=successor)


@pytest.mark.parametrize("is_connected", [False, True])
@pytest.mark.parametrize("fields", [{}, {"clean": True}, {"clean": True, "expiry": 0}, {"node": "gw2"}])
@pytest.mark.parametrize(("owner", "other"), [(ANN, BOB), (ANN, NO_LOGIN), (PUMP, VALVE)])
def test_another_login_is_refused_and_changes_nothing_else(owner, other, fields, is_connected):
    ownership, _ = run(*offline(owner)[: 2 if is_connected else 3])
    before, asked = ownership.session(ID), of(other, "b", **fields)
    store, answer = ownership.apply(ID, asked, 7)
    assert answer == Answer(asked.node, ID, Rejected("b", 0x87))
    assert store.record == replace(before, refused=RefusedLogin(other, "192.0.2.7", 7))
    assert session_record.decode(store.key, session_record.encode(store.record)) == store.record
    assert len(ownership.subscriptions(ID)) == 1


@pytest.mark.parametrize(
    ("events", "answer"),
    [
        ([*offline(PUMP), of(PUMP, "b")], "grant b@gw1 present"),
        # Sessions from before authentication, and those that an earlier release stored without a subject.
        ([*offline(NO_LOGIN), of(ANN, "b")], "grant b@gw1 present"),
        ([*offline(NO_LOGIN), of(ANN, "b"), ended("b"), of(BOB, "c")], "reject c@gw1"),
        ([*offline(Login("x509:fleet")), of(PUMP, "b")], "grant b@gw1 present"),
        ([*offline(Login("x509:fleet")), of(PUMP, "b"), ended("b"), of(VALVE, "c")], "reject c@gw1"),
        # A session that ends with its connection has nothing to keep.
        ([of(ANN, "a", expiry=0), of(BOB, "b", node="gw2"), ended("a")], "grant b@gw2"),
        ([*offline(ANN), handed("basic:bob"), of(BOB, "b")], "grant b@gw1 present"),
        ([*offline(ANN), handed("basic:bob"), of(CAT, "b")], "reject b@gw1"),
        ([*offline(ANN), handed("jwt"), of(CAT, "b")], "grant b@gw1 present"),
        ([*offline(ANN), handed("any"), of(NO_LOGIN, "b")], "grant b@gw1 present"),
        ([*offline(ANN), handed("any", holder=CAT), of(BOB, "b")], "reject b@gw1"),
        ([*offline(ANN), handed("any"), handed(""), of(BOB, "b")], "reject b@gw1"),
        # The old login works until the new one has connected, and no longer.
        ([*offline(ANN), handed("any"), of(ANN, "b", clean=True), ended("b"), of(BOB, "c")], "grant c@gw1 present"),
        ([*offline(ANN), handed("any"), of(BOB, "b"), ended("b"), of(ANN, "c")], "reject c@gw1"),
        ([of(ANN, "a"), handed("any"), of(BOB, "b", node="gw2"), ended("a")], "grant b@gw2 present"),
    ],
)  # fmt: skip
def test_who_gets_the_session(events, answer):
    assert run(*events)[1] == [answer]


def test_an_expired_session_keeps_nobody_out():
    ownership, _ = run(*offline(ANN))
    ownership.apply(ID, of(BOB, "b"), 60_000)
    assert (ownership.session(ID).login, ownership.subscriptions(ID)) == (BOB, ())


@pytest.mark.parametrize(("login", "is_allowed"), [(ANN, True), (BOB, False)])
def test_a_check_answers_as_a_connect_would_and_leaves_the_connection(login, is_allowed):
    ownership, _ = run(of(ANN, "a"))
    effects = ownership.apply(ID, LoginCheckRequested("gw1", "b", login), 0)
    assert [effect for effect in effects if not isinstance(effect, Store)] == [
        Answer("gw1", ID, LoginChecked("b", is_allowed))
    ]
    assert (ownership.session(ID).refused is None) is is_allowed
