"""The verdict on bystanders, bad packets, expiry, QoS 0 publishes, forgotten PUBACKs, and sessions that end."""

import pytest

from tests.chaos.history import (
    CONNACK,
    DISCONNECTED,
    EDGE,
    GATEWAY,
    MESSAGE,
    NEVER,
    ROUTER,
    SINK,
    STORE,
    Arrival,
    Failure,
    Message,
    Wait,
)
from tests.chaos.steady_traffic import EVERYTHING, GROUP, Traffic
from tests.chaos.verdict.excuses import Excuse


def without(*numbers):
    return [number for number in EVERYTHING if number not in numbers]


@pytest.mark.parametrize(
    ("answer", "failure", "is_concerned"),
    [
        (CONNACK, (STORE, "store"), False),
        (CONNACK, (SINK, "sink"), False),
        (CONNACK, (EDGE, "edge2"), False),
        (CONNACK, (ROUTER, "router"), False),
        (MESSAGE, (ROUTER, "router"), True),
        (CONNACK, (EDGE, "edge1"), True),
        (CONNACK, (GATEWAY, "gw2"), True),
    ],
)
@pytest.mark.parametrize(("ended_at", "is_late"), [(52.9, False), (53.1, True), (NEVER, True)])
def test_a_bystander_waits_only_for_a_fault_that_concerns_it(
    answer, failure, is_concerned, ended_at, is_late
):
    traffic = Traffic()
    traffic.history.waits = [Wait("bystander", "edge1", answer, 50, ended_at)]
    traffic.fail(*failure, at=49, seconds=20)
    assert len(traffic.violations()) == (is_late and not is_concerned)


def test_a_later_fault_does_not_excuse_a_bystanders_wait():
    traffic = Traffic()
    traffic.history.waits = [Wait("bystander", "gw1", CONNACK, 50, 70)]
    traffic.fail(GATEWAY, "gw1", at=54)
    assert traffic.violations() == ["bystander@gw1 waited for 20.0 s for its CONNACK, from 50.0 s"]


@pytest.mark.parametrize(("copies", "has_failed", "violations"), [(2, False, 1), (1, False, 0), (2, True, 0)])
def test_a_publish_before_a_bad_packet_is_answered_or_not_published(copies, has_failed, violations):
    traffic = Traffic()
    publisher = traffic.client("other").leave(50.02).connect(50.03).session
    publisher.connections[0].bad_packet_at, traffic.history.publishers["t"] = 50.01, publisher.client
    traffic.messages[40].sent_through.append("gw1")
    traffic.client().receive([*range(40), *[40] * copies, *range(41, 200)])
    if has_failed:
        traffic.fail(GATEWAY, "gw1", at=50)
    assert len(traffic.violations()) == violations


def expiring(seconds):
    traffic = Traffic()
    for message in traffic.messages:
        message.expiry = seconds
    return traffic


def test_a_message_may_expire_only_while_its_receiver_is_not_ready():
    traffic = expiring(5)
    away = traffic.client().receive(range(40)).leave(49.5).connect(60.5)
    away.receive([number for number in range(46, 200) if number != 100])
    assert traffic.result() == (1, {Excuse.EXPIRED: 6})
    assert "t#100 " in traffic.violations()[0]


def test_an_expired_message_is_not_sent_to_a_later_connection():
    traffic = expiring(5)
    traffic.client().receive(range(40)).leave(49.5).connect(60.5).receive(range(44, 200))
    [violation] = traffic.violations()
    assert violation.startswith("t#44 ")
    assert violation.endswith("although it had expired")


@pytest.mark.parametrize(("acknowledged_at", "violations"), [(60.0, 1), (NEVER, 0)])
def test_qos_0_is_owed_once_a_later_publish_is_acknowledged(acknowledged_at, violations):
    traffic = Traffic(qos=0)
    traffic.messages[40].acknowledged_at = acknowledged_at
    traffic.client().receive(without(40))
    assert len(traffic.violations()) == violations


@pytest.mark.parametrize(
    ("is_forgotten", "reconnects", "violations"), [(True, True, 0), (False, True, 1), (True, False, 1)]
)
def test_a_forgotten_puback_explains_a_copy_on_the_next_connection(is_forgotten, reconnects, violations):
    traffic = Traffic()
    client = traffic.client().receive([0], is_forgotten=is_forgotten).receive(range(1, 100))
    if reconnects:
        client.leave(109.5).connect(109.6)
    client.receive([0, *range(100, 200)])
    assert len(traffic.violations()) == violations


def restarted(traffic, old, filter):
    """The client of a session that has left at 59.5 s begins a new one at 70.5 s."""
    old.leave(59.5).session.discarded_at = 70.5
    new = traffic.client(filter, qos=1)
    new.session.client, [connection], [change] = (
        old.session.client,
        new.session.connections,
        new.session.changes,
    )
    connection.opened_at = connection.accepted_at = change.sent_at = change.acknowledged_at = 70.5
    connection.has_clean_start, connection.session_present = True, False
    return new


def test_a_clean_start_discards_the_queue_and_the_session():
    traffic = Traffic()
    new = restarted(traffic, traffic.client().receive(range(50)), "t").receive(range(61, 200))
    assert traffic.violations() == []
    new.session.connections[0].session_present = True
    assert "wrong Session Present" in traffic.violations()[0]


def test_an_ended_member_neither_loses_its_groups_messages_nor_stops_its_clock():
    traffic = Traffic()
    restarted(traffic, traffic.client(GROUP, qos=1), GROUP)
    traffic.client(GROUP, qos=1).receive(without(49, 150)).receive([150])
    missing, late = traffic.violations()
    assert missing.startswith("t#49 ")
    assert late.startswith("t#150 (sent at 160.0 s through gw1) was due at 190.")


def test_each_group_of_a_member_is_judged_by_itself():
    traffic = Traffic()
    traffic.client("$share/g/other").change(GROUP, 1, 3).receive(without(7))
    assert traffic.violations() == [f"t#7 (sent at 17.0 s through gw1) is missing for {GROUP}"]


@pytest.mark.parametrize(("has_reconnected", "violations"), [(False, 1), (True, 0)])
def test_after_an_outage_of_kafka_only_a_takeover_explains_a_late_nodes_will(has_reconnected, violations):
    traffic = Traffic()
    client, witness = traffic.client("other").leave(51, DISCONNECTED), traffic.client("will").session
    will = client.session.connections[0].will = Message("will", 0, 2, 1, ["gw1"])
    traffic.history.wills["will"] = [will]
    witness.arrivals.append(Arrival("will", 0, 2, 60, 0))
    traffic.history.failures.append(Failure(GATEWAY, "gw1", 50, 62, follows_outage=True))
    if has_reconnected:
        client.connect(55, "gw2")
    assert len(traffic.violations()) == violations


@pytest.mark.parametrize(
    ("returns_at", "published_at", "is_right"),
    [
        (80, 60.1, True),
        (80, 55, False),  # before its delay
        (80, None, False),
        (55, None, True),
        (55, 60.1, False),  # although the client was back
        (60, None, True),  # a race
        (60, 60.1, True),
    ],
)
def test_a_will_waits_for_its_delay_and_a_return_cancels_it(returns_at, published_at, is_right):
    traffic = Traffic()
    will = Message("will", 0, 2, 1, ["gw1"], delay=10)
    traffic.history.wills["will"] = [will]
    traffic.client("other").leave(50).connect(returns_at).session.connections[0].will = will
    witness = traffic.client("will").session
    if published_at:
        witness.arrivals.append(Arrival("will", 0, 2, published_at, 0))
    assert len(traffic.violations()) == (not is_right)


@pytest.mark.parametrize(
    ("asked_at", "is_refused", "is_right"),
    [(50, True, True), (50, False, False), (61, True, True), (61, False, True), (70, True, False)],
)
def test_an_exclusive_filter_is_refused_exactly_while_it_is_held(asked_at, is_refused, is_right):
    traffic, filter = Traffic(), "$exclusive/other"
    traffic.client("other").change(filter, 1, at=40).change(filter, None, at=60)
    rival = traffic.client("other").change(filter, None if is_refused else 1, asked_at)
    rival.session.changes[-1].is_refused = is_refused
    assert len(traffic.violations()) == (not is_right)
