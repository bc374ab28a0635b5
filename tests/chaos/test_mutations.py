"""The verdict judges a recorded run, and notices when one delivery away from the faults is changed.

docs/development/chaos.md says how to record the run again. Nothing here uses the verdict's own idea of what is excused.
"""

from collections import Counter
from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from random import Random

import pytest

from tests.chaos.report import read_history
from tests.chaos.verdict import Guarantee, judge

TRIES = 5
MARGIN = 6
"""Seconds between a changed delivery and any failure, or the end of its connection."""
RECEIVERS = {
    "persistent DEVICE at QoS 1": ("device-all", 1),
    "persistent DEVICE at QoS 2": ("device-plus", 2),
    "APPLICATION at QoS 1": ("app-all", 1),
    "APPLICATION at QoS 2": ("app-2", 2),
    "clean at QoS 1": ("clean-all", 1),
    "clean at QoS 2": (("clean-0", "clean-1", "clean-2", "clean-3"), 2),
    "QoS 0": (("device-changing", "app-changing", "clean-changing"), 0),
    "delayed": ("device-delayed", 2),
}
GROUPS = {
    "DEVICEs at QoS 1": ("member-qos1", 1),
    "DEVICEs at QoS 2": ("member-qos2", 2),
    "APPLICATIONs": ("app-member", 2),
    "with clean members": ("member-mixed", 1),
}
RECORDED_LOSSES = [
    "No loss: chaos/2/2/q1#16 (sent at 96.0 s through gw2) is missing for $share/mixed/chaos/2/2/#"
]
"""The recorded broker had no queues for clean members, and lost this job when gw1 was killed."""
READERS = ("clean-state", "device-state", "app-state")


@pytest.fixture(scope="module")
def recorded():
    return read_history(Path(__file__).with_name("history.json.xz"))


def sessions_of(history, names):
    return [candidate for candidate in history.sessions if candidate.client.startswith(names)]


def is_calm(history, start, end):
    return not any(failure.reaches(start, end + MARGIN) for failure in (*history.failures, *history.offline))


def is_plain(history, session, arrival):
    """Whether a message was sent once, and went straight to a client that then stayed and kept its subscriptions."""
    message = history.published[arrival.topic][arrival.number]
    connection, until = session.connections[arrival.connection], arrival.at + MARGIN
    return (
        len(message.sent_through) == 1
        and connection.accepted_at < message.sent_at
        and until < connection.ended_at
        and is_calm(history, message.sent_at, arrival.at)
        and any(change.acknowledged_at < message.sent_at for change in session.changes)
        and not any(
            change.filter == session.changes[0].filter
            and change.qos is None
            and message.sent_at < change.sent_at < until
            for change in session.changes
        )
    )


def plain_pairs(history, names, qos):
    """Each session with two successive arrivals of its first filter's topics."""
    for session in sessions_of(history, names):
        exact = [session.changes[0].filter] if "changing" in session.client and session.changes else []
        for topic in exact or sorted({arrival.topic for arrival in session.arrivals}):
            for pair in pairwise(arrival for arrival in session.arrivals if arrival.topic == topic):
                first, second = pair
                is_pair = first.qos == second.qos == qos and first.connection == second.connection
                if is_pair and not first.retain and not second.retain and is_plain(history, session, first):
                    yield session, first, second


def drop(arrivals, first, _second=None):
    return [arrival for arrival in arrivals if arrival is not first]


def repeat(arrivals, first, _second=None):
    index = arrivals.index(first) + 1
    return [*arrivals[:index], replace(first, at=first.at + 1e-6), *arrivals[index:]]


def swap(arrivals, first, second):
    exchanged = {id(first): replace(second, at=first.at), id(second): replace(first, at=second.at)}
    return [exchanged.get(id(arrival), arrival) for arrival in arrivals]


def delay(arrivals, first, second):
    """Unlike `swap`, this makes nothing arrive before it was published."""
    others = drop(arrivals, first)
    index = others.index(second) + 1
    return [*others[:index], replace(first, at=second.at + 1e-6), *others[index:]]


def broken(history, names, session=None, arrivals=None, presence=None):
    """The guarantees that are violated. For speed, only the named clients keep their subscriptions."""
    sessions = [
        replace(candidate, arrivals=arrivals)
        if candidate is session
        else candidate
        if candidate.client.startswith(names)
        else replace(candidate, changes=[], arrivals=[])
        for candidate in history.sessions
    ]
    verdict = judge(replace(history, sessions=sessions, presence=presence))
    added = (violation for violation in verdict.violations if violation not in RECORDED_LOSSES)
    return {Guarantee(violation.partition(": ")[0]) for violation in added}


def some(candidates):
    candidates = list(candidates)
    assert candidates, "the recording has no such delivery"
    return Random(1).sample(candidates, min(TRIES, len(candidates)))


def test_the_recording_has_faults_excuses_and_one_real_loss(recorded):
    verdict = judge(recorded)
    assert verdict.violations == RECORDED_LOSSES
    assert len(recorded.failures) > 1
    assert verdict.rows[Guarantee.NO_LOSS].excused
    assert verdict.rows[Guarantee.NO_DUPLICATES].excused


@pytest.mark.integration
@pytest.mark.parametrize(("names", "qos"), RECEIVERS.values(), ids=RECEIVERS)
@pytest.mark.parametrize(
    ("mutate", "guarantees"),
    [
        (drop, {Guarantee.NO_LOSS, Guarantee.SUBSCRIPTIONS}),
        (repeat, {Guarantee.NO_DUPLICATES}),
        (delay, {Guarantee.ORDER}),
    ],
)
def test_a_subscribers_delivery(recorded, names, qos, mutate, guarantees):
    pairs = plain_pairs(recorded, names, qos)
    if qos == 0:  # It is due only 5 s after the next one, and the client must stay until then.
        pairs = (pair for pair in pairs if is_plain(recorded, pair[0], pair[2]))
    for session, first, second in some(pairs):
        assert broken(recorded, names, session, mutate(session.arrivals, first, second)) & guarantees, first


@pytest.mark.integration
@pytest.mark.parametrize(("names", "qos"), GROUPS.values(), ids=GROUPS)
@pytest.mark.parametrize(
    ("mutate", "guarantee"), [(drop, Guarantee.NO_LOSS), (repeat, Guarantee.NO_DUPLICATES)]
)
def test_a_groups_delivery(recorded, names, qos, mutate, guarantee):
    members = sessions_of(recorded, names)
    copies = Counter((arrival.topic, arrival.number) for member in members for arrival in member.arrivals)
    candidates = (
        (member, arrival)
        for member in members
        for arrival in member.arrivals
        if recorded.published[arrival.topic][arrival.number].qos == qos
        and copies[arrival.topic, arrival.number] == 1
        and is_plain(recorded, member, arrival)
    )
    for member, arrival in some(candidates):
        assert guarantee in broken(recorded, names, member, mutate(member.arrivals, arrival)), arrival


def retained_copies(history):
    """Those of a session's first SUBSCRIBE that a message without RETAIN follows, with that message's arrival."""
    for session in sessions_of(history, READERS):
        for copy in (arrival for arrival in session.arrivals if arrival.retain):
            messages, subscribe = history.published[copy.topic], session.changes[0]
            after = next(
                (
                    arrival
                    for arrival in session.arrivals
                    if arrival.topic == copy.topic and arrival.at > copy.at
                ),
                None,
            )
            if (
                after
                and all(change.sent_at > after.at for change in session.changes[1:])
                and messages[copy.number].acknowledged_at < subscribe.sent_at
                and subscribe.acknowledged_at < messages[after.number].sent_at
                and not any(
                    message.retain and message.sent_at < after.at for message in messages[copy.number + 1 :]
                )
                and is_calm(history, subscribe.sent_at, after.at)
            ):
                yield session, copy, after


@pytest.mark.parametrize("mutate", [drop, repeat, delay])
def test_a_retained_copy(recorded, mutate):
    for session, copy, after in some(retained_copies(recorded)):
        assert Guarantee.RETAINED in broken(
            recorded, READERS, session, mutate(session.arrivals, copy, after)
        ), copy


@pytest.mark.parametrize("mutate", [drop, repeat, swap])
def test_a_will(recorded, mutate):
    [witness] = sessions_of(recorded, "device-wills")
    connections = {
        (connection.will.topic, connection.will.number): connection
        for session in recorded.sessions
        for connection in session.connections
        if connection.will
    }

    def is_certain(arrival):
        ended = connections[arrival.topic, arrival.number]
        return recorded.began_at < ended.ended_at > ended.accepted_at and not any(
            failure.component == ended.node and failure.reaches(ended.opened_at, arrival.at)
            for failure in (*recorded.failures, *recorded.offline)
        )

    wills = filter(is_certain, witness.arrivals)
    pairs = (
        pair for pair in pairwise(wills) if pair[0].at < connections[pair[1].topic, pair[1].number].ended_at
    )
    for first, second in some(pairs):
        assert Guarantee.WILLS in broken(
            recorded, witness.client, witness, mutate(witness.arrivals, first, second)
        )


@pytest.mark.parametrize("mutate", [drop, repeat, delay])
def test_a_presence_message(recorded, mutate):
    by_client = sorted(recorded.presence, key=lambda event: event.change.client_id)
    pairs = (
        (first, second)
        for first, second in pairwise(by_client)
        if first.change.client_id == second.change.client_id
        and first.at > recorded.began_at + MARGIN
        and is_calm(recorded, first.at, second.at)
    )
    for first, second in some(pairs):
        presence = mutate(recorded.presence, first, second)
        assert Guarantee.PRESENCE in broken(recorded, "device-presence", presence=presence), first
