"""Events that a node delivers after it was cut off."""

from dataclasses import replace
from itertools import product

import pytest

from coordinator.sessions.effects import Answer
from coordinator.sessions.ownership import Ownership
from sluicemq.contracts.session_event import DEVICE, ConnectionEnded, ConnectRequested, Rejected
from sluicemq.kafka_io.broker_clocks import Reading
from sluicemq.kafka_io.clock_vote import TOLERANCE_MS, confirmed_clock


def connect(node, at_ms, **fields):
    return replace(ConnectRequested(node, "boot", f"{node}@{at_ms}", False, 600, 5, DEVICE, at_ms), **fields)


def end_of(request):
    return ConnectionEnded(request.node, request.boot, request.connection, 600, request.at_ms)


def after(*events):
    ownership = Ownership()
    for event in events:
        ownership.apply("id", event, getattr(event, "at_ms", 0))
    return ownership


NEWER = connect("gw2", 20_000)


@pytest.mark.parametrize("history", [[NEWER], [NEWER, end_of(NEWER)], [connect("gw3", 0), NEWER]])
@pytest.mark.parametrize("late", [connect("gw1", 10_000), connect("edge1", 30_000, connected_at_ms=10_000)])
def test_a_late_connect_yields_to_a_newer_connection(history, late):
    ownership = after(*history)
    before = ownership.session("id")
    effects = ownership.apply("id", replace(late, clean_start=True), 30_000)
    assert effects == [Answer(late.node, "id", Rejected(late.connection, 0x8E))]
    assert ownership.session("id") == before


@pytest.mark.parametrize(
    ("holder", "newcomer", "now_ms"),
    [
        (NEWER, connect("gw1", 19_000), 20_500),
        (NEWER, connect("gw2", 10_000), 30_000),
        (connect("edge1", 29_000, connected_at_ms=1), connect("edge2", 30_000, connected_at_ms=2), 30_000),
    ],
    ids=["clock skew", "same node", "two offline edges"],
)
def test_other_connects_take_over(holder, newcomer, now_ms):
    ownership = after(holder)
    ownership.apply("id", newcomer, now_ms)
    assert ownership.session("id").pending == newcomer


@pytest.mark.parametrize("brokers", [(0,), (0, 0), (0, 0, 0), (-4_000, 0, 0), (0, 0, 60_000)])
def test_no_tolerated_clock_rejects_a_moving_client_or_admits_a_late_connect(brokers):
    readings = [Reading(broker, ahead - 20, ahead + 200) for broker, ahead in enumerate(brokers)]
    machines = range(-TOLERANCE_MS, TOLERANCE_MS + 1, 1_000)
    clocks = {confirmed_clock(ms, ms, readings, len(brokers)) for ms in machines}
    for first, second, owner in product(clocks, repeat=3):
        for sent_at, takes_over in ((20_100, True), (17_000, False)):
            ownership, newcomer = after(connect("gw1", 20_000 + first)), connect("gw2", sent_at + second)
            ownership.apply("id", newcomer, 20_500 + owner)
            assert (ownership.session("id").pending == newcomer) is takes_over


@pytest.mark.parametrize(
    ("history", "received_at_ms", "is_asked"),
    [
        ([NEWER], 20_001, True),
        ([NEWER], 22_001, False),
        ([NEWER, end_of(NEWER)], 19_999, True),
        ([NEWER, end_of(NEWER)], 20_001, False),
        ([replace(NEWER, expiry=0)], 20_001, True),
        ([connect("gw1", 1_000), NEWER], 20_001, True),
        ([connect("gw1", 20_000)], 20_001, False),
    ],
)
@pytest.mark.parametrize("clean_start", [False, True])
def test_a_connect_that_may_have_been_overtaken_has_to_be_repeated(
    history, received_at_ms, is_asked, clean_start
):
    ownership = after(*history)
    request = connect("gw1", received_at_ms, clean_start=clean_start, may_repeat=True)
    effects = ownership.apply("id", request, received_at_ms + 700)
    assert (effects == [Answer("gw1", "id", Rejected(request.connection, 0x8E, True))]) is is_asked
