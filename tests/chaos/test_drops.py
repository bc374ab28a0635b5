"""With small limits, a message may be missing only if a limit allows that and the cluster counts it."""

import pytest

from sluicemq.contracts.presence_record import NODE_LOST, PresenceChange
from sluicemq.contracts.state_record import GatewayState, RouterState, SinkState
from tests.chaos.drop_counts import Totals
from tests.chaos.history import EDGE, GATEWAY, OVERFLOWED, ROUTER, STORE, DropCounts, PresenceArrival
from tests.chaos.steady_traffic import EVERYTHING, GROUP, Traffic
from tests.chaos.verdict import judge
from tests.chaos.verdict.excuses import Excuse


def count(traffic, store=0, at=140, **counters):
    """The counts are zero until some time."""
    traffic.history.drops = [
        DropCounts(0, 0, {}),
        DropCounts(at, store, counters),
        DropCounts(400, store, counters),
    ]
    return traffic


def away(missing, filter="t", **fields):
    """Messages 90 to 119 are published while the client is offline, which is ten more than the limit."""
    traffic = Traffic(stored=20, in_flight=2)
    client = traffic.client(filter, **fields).receive(n for n in range(90) if n not in missing)
    client.leave(99.5).connect(129.5)
    client.receive(n for n in range(90, 200) if n not in missing)
    return traffic


class TestDevice:
    def test_the_oldest_above_the_limit_are_dropped_and_counted(self):
        assert count(away(range(90, 100)), 10).result() == (0, {Excuse.LIMIT: 10})

    @pytest.mark.parametrize("number", [50, 100, 119, 150])
    def test_no_other_message_is_dropped(self, number):
        assert len(away([number]).violations()) == 1

    def test_an_application_has_no_limit(self):
        assert away(range(90, 100), is_application=True).result() == (10, {})

    def test_a_connected_clients_backlog_has_no_limit(self):
        traffic = Traffic(stored=20)
        traffic.client(receive_maximum=1).receive([*range(100), *range(101, 200)], pause=3)
        assert traffic.result() == (1, {})

    @pytest.mark.parametrize(("counted", "at", "uncounted"), [(7, 140, 3), (10, 170, 10)])
    def test_each_is_counted_in_time(self, counted, at, uncounted):
        assert count(away(range(90, 100)), counted, at).result() == (uncounted, {Excuse.LIMIT: 10})

    def test_the_drain_waits_for_the_counts(self):
        traffic = away(range(90, 100))
        traffic.history.drops = [DropCounts(135, 0, {})]
        assert len(judge(traffic.history).awaited(136)) == 11
        traffic.history.drops.append(DropCounts(140, 10, {}))
        assert len(judge(traffic.history).awaited(141)) == 1
        traffic.history.drops.append(DropCounts(150, 10, {}))
        assert traffic.violations() == []

    def test_of_the_delivered_ones_only_the_last_seconds_may_be_counted(self):
        assert count(away([]), 10).result() == (9, {Excuse.COUNTED_UNACKNOWLEDGED: 1})

    @pytest.mark.parametrize(
        ("unacknowledged", "counted", "violations"), [(5, 15, 0), (5, 16, 1), (0, 15, 5)]
    )
    def test_a_message_stays_queued_until_its_acknowledgement_reaches_the_node(
        self, unacknowledged, counted, violations
    ):
        traffic, acknowledged = Traffic(stored=20), 85 - unacknowledged
        client = traffic.client().receive(range(acknowledged))
        client.receive(range(acknowledged, 85), is_unacknowledged=True)
        client.leave(99.5).connect(124.5).receive(range(95, 200))
        assert len(count(traffic, counted).violations()) == violations

    @pytest.mark.parametrize(("counted", "violations"), [(11, 0), (12, 1)])
    def test_a_redelivery_does_not_stand_for_the_publishers_second_copy(self, counted, violations):
        traffic = Traffic(stored=20)
        traffic.messages[80].sent_through.append("gw2")
        traffic.client(is_application=True).receive(range(81)).receive(range(80, 200))
        client = traffic.client().receive(range(80)).receive([80], is_unacknowledged=True)
        client.leave(90.5).connect(90.6).receive([80], dup=True).receive(range(81, 85))
        client.leave(99.5).connect(124.5).receive(range(95, 200))
        assert len(count(traffic, counted).violations()) == violations

    @pytest.mark.parametrize(
        ("role", "at", "counted", "violations"),
        [
            (STORE, 130, 0, 0),
            (GATEWAY, 130, 31, 0),
            (STORE, 130, 34, 3),
            (STORE, 50, 0, 10),
            (ROUTER, 130, 0, 10),
        ],
    )
    def test_a_failure_near_an_overflow_miscounts_at_most_one_queue(self, role, at, counted, violations):
        traffic = count(away(range(90, 100)), counted)
        traffic.fail(role, "other", at)
        assert len(traffic.violations()) == violations


class TestGroup:
    @pytest.mark.parametrize(("other_leaves", "result"), [(True, (0, {Excuse.LIMIT: 10})), (False, (10, {}))])
    def test_it_drops_only_without_a_connected_member(self, other_leaves, result):
        traffic = away(range(90, 100), GROUP)
        other = traffic.client(GROUP)
        if other_leaves:
            other.leave(50).connect(135)
        assert count(traffic, 10 * other_leaves).result() == result

    def test_a_members_backlog_survives_the_groups_absence(self):
        traffic = Traffic(stored=20)
        traffic.client(GROUP).leave(3).connect(135)
        slow = traffic.client(GROUP, receive_maximum=1).receive(range(25), pause=3)
        slow.leave(99.5).connect(129.5).receive(range(40, 200))
        assert traffic.result() == (15, {})

    @pytest.mark.parametrize(("reason", "result"), [(NODE_LOST, (0, 10)), ("tcp_closed", (10, 0))])
    def test_a_member_on_a_failed_node_is_connected_until_the_cluster_gives_it_up(self, reason, result):
        traffic = Traffic(stored=20)
        traffic.client(GROUP).leave(3).connect(135)
        member = traffic.client(GROUP, node="edge1").receive(range(90)).receive(range(100, 200), at=130)
        member.session.connections[0].user = "u"
        traffic.fail(EDGE, "edge1", 99.5, seconds=30)
        change = PresenceChange("c1", "offline", reason, 0, "edge1", "u", "u", 1)
        traffic.history.presence = [PresenceArrival(change, 115, 0)]
        violations, excused = traffic.result()
        assert (violations, excused.get(Excuse.LIMIT, 0)) == result

    @pytest.mark.parametrize(("counted", "violations"), [(0, 1), (1, 0), (2, 1)])
    def test_what_ends_with_a_clean_member_is_counted(self, counted, violations):
        traffic = Traffic(2)
        traffic.client(GROUP).receive(n for n in EVERYTHING if n != 89)
        traffic.client(GROUP, is_persistent=False).leave(99.5)
        assert count(traffic, at=105, shared_dropped_sent=counted).result() == (
            violations,
            {Excuse.MEMBER_LEFT: 1},
        )


@pytest.mark.parametrize(
    ("disconnected", "dropped", "violations"), [(1, 6, 0), (0, 6, 1), (2, 6, 1), (1, 2, 3), (1, 12, 3)]
)
def test_a_clean_sessions_overflow_is_counted(disconnected, dropped, violations):
    traffic = Traffic(queued=5)
    traffic.client(is_persistent=False).receive(range(82)).leave(99.5, OVERFLOWED)
    count(traffic, at=105, disconnected_slow=disconnected, dropped_disconnected=dropped)
    assert traffic.result() == (violations, {Excuse.SESSION_ENDED: 8})


@pytest.mark.parametrize(
    ("resends", "copies", "counted", "violations"), [(1, 1, 1, 0), (1, 1, 2, 1), (1, 2, 1, 1), (0, 1, 1, 1)]
)
def test_a_copy_at_qos_0_can_be_dropped_although_a_resend_arrives(resends, copies, counted, violations):
    traffic = Traffic()
    traffic.messages[90].sent_through += ["gw2"] * resends
    client = traffic.client(qos=0).receive(range(90)).leave(99.5).connect(100.5)
    client.receive([90] * copies).receive(range(91, 200))
    assert len(count(traffic, dropped_disconnected=counted).violations()) == violations


def test_the_totals_have_each_processs_latest_drop_counters():
    totals = Totals()
    for boot, dropped in (("a", 1), ("a", 3), ("b", 4)):
        counters = {"dropped_disconnected": dropped, "dropped_slow": 0, "deliveries": 9}
        totals.add(GatewayState("gw1", 0, 5, boot, 0, counters=counters))
    totals.add(RouterState(0, 5, "c", 0, "running", dropped={"missing": 2}))
    totals.add(SinkState("sink", 0, 5, 0, "running", dropped={"limit": 5}))
    assert totals.by_name() == {
        "dropped_disconnected": 7,
        "router_dropped_missing": 2,
        "sink_dropped_limit": 5,
    }


@pytest.mark.parametrize(("passed_on_at", "is_possible"), [(101, True), (0, False)])
def test_a_member_can_overflow_with_what_its_group_still_held_when_it_joined(passed_on_at, is_possible):
    traffic = Traffic(queued=5)
    traffic.client(GROUP).receive(range(80)).receive(range(80, 200), at=passed_on_at)
    brief = traffic.client(GROUP, is_persistent=False).leave(99.5, OVERFLOWED)
    brief.session.connections[0].opened_at = 99
    violations = count(traffic, at=105, disconnected_slow=1).violations()
    assert any("disconnected_slow" in violation for violation in violations) != is_possible
