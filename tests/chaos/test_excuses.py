"""Each of the rarer excuses accepts one history, and rejects the wrong ones that are closest to it."""

import pytest

from sluicemq.contracts.presence_record import PresenceChange
from sluicemq.formats import system_topics
from tests.chaos.history import (
    EDGE,
    GATEWAY,
    OVERFLOWED,
    STORE,
    Backup,
    Connection,
    Message,
    Node,
    PresenceArrival,
    Session,
)
from tests.chaos.steady_traffic import GROUP, NODES, Traffic
from tests.chaos.test_drops import away, count
from tests.chaos.verdict import Guarantee, judge
from tests.chaos.verdict.excuses import Excuse


def test_without_a_limit_no_queue_is_long_enough_to_lose_a_message():
    traffic = Traffic()
    times = (10 + number / 100 for number in range(10_100))
    traffic.messages[:] = [
        Message("t", number, 1, at, ["gw1"], acknowledged_at=at, delivered_at=at)
        for number, at in enumerate(times)
    ]
    traffic.client().leave(6).connect(120).receive(range(1, 10_100))
    assert traffic.result() == (1, {})


@pytest.mark.parametrize(("is_transactional", "result"), [(False, (0, 10)), (True, (10, 0))])
def test_a_store_that_has_only_been_away_counts_exactly(is_transactional, result):
    traffic = count(away(range(90, 100)), 0)
    traffic.fail(STORE, "store", 130)
    traffic.history.failures[0].is_transactional = is_transactional
    violations, excused = traffic.result()
    assert (violations, excused.get(Excuse.MISCOUNTED, 0)) == result


@pytest.mark.parametrize(
    ("node", "at", "result"), [("edge1", 105, (0, 6)), ("edge1", 115, (6, 0)), ("edge2", 105, (6, 0))]
)
def test_only_the_node_that_has_just_counted_a_drop_can_take_the_count_with_it(node, at, result):
    traffic = Traffic(queued=5)
    traffic.client(is_persistent=False, node="edge1").receive(range(82)).leave(99.5, OVERFLOWED)
    traffic.fail(EDGE, node, at)
    violations, excused = count(traffic).result()
    assert (violations, excused.get(Excuse.UNREPORTED, 0)) == result


@pytest.mark.parametrize(
    ("stored", "by_nodes", "failed_at", "violations"),
    [(1, 0, None, 0), (0, 1, None, 0), (0, 0, None, 1), (0, 0, 20, 1), (0, 0, 101, 0)],
)
def test_one_of_two_counts_has_what_a_member_or_the_limit_may_have_taken(
    stored, by_nodes, failed_at, violations
):
    traffic = Traffic(2, stored=20)
    lasting = traffic.client(GROUP).receive(range(89)).leave(98.5).connect(129.5)
    lasting.receive(range(90, 200))
    traffic.client(GROUP, is_persistent=False).leave(99.5)
    if failed_at:
        traffic.fail(GATEWAY, "gw2", failed_at)
    found, excused = count(traffic, stored, at=120, shared_dropped_sent=by_nodes).result()
    assert (found, excused[Excuse.LEFT_OR_LIMIT]) == (violations, 1)


@pytest.mark.parametrize(
    ("edge", "unforwarded", "is_excused"),
    [("edge1", [], True), ("plain", [], False), ("plain", ["plain"], True), ("plain", ["edge1"], False)],
)
def test_a_backup_may_miss_a_spool_but_no_uplink_without_saying_so(edge, unforwarded, is_excused):
    traffic = Traffic()
    traffic.history.nodes = NODES | {"plain": Node("", 4, is_edge=True)}
    traffic.messages[199].sent_through, traffic.messages[199].delivered_at = [edge], 215
    traffic.client().receive(range(200))
    restored = Session("c0", True, [Connection("", 300, session_present=True)])
    traffic.history.backups.append(Backup(210, 212, [restored], unforwarded=unforwarded))
    assert traffic.result() == ((0, {Excuse.AT_EDGE: 1}) if is_excused else (1, {}))


@pytest.mark.parametrize(("passing", "result"), [(51, (0, {Excuse.DUE_TOGETHER: 1})), (52, (1, {}))])
def test_a_delayed_message_may_be_passed_only_by_one_of_the_same_second(passing, result):
    traffic = Traffic()
    for message in traffic.messages:
        message.delay, message.delivered_at = 4, message.sent_at + 4.1
    traffic.client().receive([*range(50), *range(51, passing + 1), 50, *range(passing + 1, 200)])
    assert traffic.result() == result


@pytest.mark.parametrize(
    ("qos", "is_spooled", "repeats", "violations"),
    [(1, True, 1, 0), (1, True, 2, 1), (1, False, 1, 1), (2, True, 1, 1)],
)
def test_a_value_is_repeated_once_behind_a_late_one_and_never_at_qos_2(qos, is_spooled, repeats, violations):
    traffic = Traffic(qos)
    late, newer = traffic.messages[198:]
    late.retain = newer.retain = True
    if is_spooled:
        late.sent_through, late.spooled_by, late.delivered_at = ["edge1"], "edge1", 212
    traffic.client().receive([*range(198), 199, 198, *[199] * repeats])
    assert len(judge(traffic.history).rows[Guarantee.NO_DUPLICATES].violations) == violations


@pytest.mark.parametrize(("left_at", "is_excused"), [(104, True), (106, False)])
def test_a_client_may_be_reported_offline_only_just_before_it_notices(left_at, is_excused):
    traffic = Traffic()
    traffic.client("other").leave(left_at).connection.user = "u"
    traffic.client(system_topics.PRESENCE)
    offline = PresenceChange("c0", "offline", "", 0, "gw1", "u", "u", 1)
    traffic.history.presence = [PresenceArrival(offline, 100, 0)]
    assert traffic.result() == ((0, {Excuse.UNNOTICED: 1}) if is_excused else (1, {}))
