"""A message is due after some healthy time, and an event excuses only what is near it, of its client, and so much."""

import re

import pytest

from tests.chaos.history import (
    DISCONNECTED,
    EDGE,
    GATEWAY,
    GIVEN_UP,
    KAFKA,
    NEVER,
    ROUTER,
    SINK,
    Arrival,
    Connection,
    Failure,
    Message,
    Node,
)
from tests.chaos.report import verdict_table
from tests.chaos.steady_traffic import EVERYTHING, GROUP, Traffic
from tests.chaos.verdict import Guarantee, judge
from tests.chaos.verdict.excuses import Excuse


def test_the_page_has_the_bounds_of_every_excuse(pytestconfig):
    page = (pytestconfig.rootpath / "docs/development/chaos.md").read_text()
    table = page.partition("| Excuse |")[2].partition("\n\n")[0]
    assert re.findall(r"^\| (.+?) \|", table, re.MULTILINE) == list(Excuse)


class TestAnEventLongAfterwardsExcusesNothing:
    def test_a_clean_member_leaves_a_group_that_got_nothing(self):
        traffic = Traffic(2)
        traffic.client(GROUP)
        traffic.client(GROUP, is_persistent=False).leave(300, DISCONNECTED)
        assert traffic.result() == (200, {})

    def test_a_subscriber_that_got_one_message_unsubscribes(self):
        traffic = Traffic()
        traffic.client().receive([0]).change("t", None, 300)
        assert traffic.result() == (199, {})

    def test_a_gateway_fails_after_a_qos_0_subscriber_got_one_message(self):
        traffic = Traffic()
        traffic.client(qos=0).receive([0])
        traffic.fail(GATEWAY, "gw2", 300)
        assert traffic.result() == (199, {})

    def test_a_gateway_fails_and_a_group_gets_everything_again(self):
        traffic = Traffic()
        traffic.client(GROUP).receive(EVERYTHING)
        traffic.client(GROUP).receive([*EVERYTHING] * 3, at=310)
        traffic.fail(GATEWAY, "gw2", 300)
        assert traffic.result() == (600, {})

    def test_a_subscriber_reconnects_and_gets_everything_backwards(self):
        traffic = Traffic()
        traffic.client().receive(EVERYTHING).leave(300).connect(301).receive(reversed(EVERYTHING))
        assert traffic.result() == (200, {})


class TestDeadline:
    """The last message is published at 209 s."""

    @pytest.mark.parametrize("filter", ["t", GROUP])
    @pytest.mark.parametrize(
        ("failure", "due_at"),
        [(None, 239), ((SINK, "sink"), 239), ((ROUTER, "router"), 269), ((KAFKA, "kafka"), 269)],
    )
    def test_a_failure_and_its_aftermath_do_not_count(self, filter, failure, due_at):
        for at, late in ((due_at - 1, 0), (due_at + 1, 1)):
            traffic = Traffic()
            traffic.client(filter).receive(range(199)).receive([199], at=at)
            traffic.client(GROUP if filter == GROUP else "other")
            if failure:
                traffic.fail(*failure, 215, seconds=20)
            assert traffic.result() == (late, {})

    @pytest.mark.parametrize(("node", "late"), [("edge1", 0), ("gw1", 1)])
    def test_an_edge_delays_only_its_own_clients(self, node, late):
        traffic = Traffic()
        traffic.client(node=node).receive(range(199)).receive([199], at=260)
        traffic.fail(EDGE, "edge1", 215, seconds=20)
        assert traffic.result() == (late, {})

    def test_a_spool_delays_its_messages_while_it_is_offline(self):
        traffic = Traffic()
        traffic.messages[199].sent_through = ["edge1"]
        traffic.client().receive(range(199)).receive([199], at=300)
        assert traffic.result() == (1, {})
        traffic.history.offline.append(Failure(EDGE, "edge1", 208, 280))
        assert traffic.result() == (0, {})

    def test_a_storm_delays_but_excuses_no_loss(self):
        traffic = Traffic()
        traffic.history.stalls.append(Failure("fleet", "all", 100, 280))
        traffic.client(qos=0).receive(range(198)).receive([199], at=300)
        assert traffic.result() == (1, {})

    def test_time_offline_does_not_count(self):
        traffic = Traffic()
        traffic.client().leave(5).connect(500).receive(range(199), at=529).receive([199], at=531)
        assert traffic.result() == (1, {})

    def test_a_slow_client_has_time_for_its_backlog_but_not_for_waiting(self):
        traffic = Traffic()
        client = traffic.client(receive_maximum=1).receive(range(199), pause=3)
        client.receive([199], at=client.now + 40)
        assert traffic.result() == (1, {})

    def test_the_drain_waits_until_a_message_is_due(self):
        traffic = Traffic()
        traffic.client().receive(range(199))
        verdict = judge(traffic.history)
        assert (len(verdict.awaited(238)), len(verdict.awaited(240))) == (1, 0)


class TestLoss:
    @pytest.mark.parametrize("excuse", [Excuse.UNSUBSCRIBED, Excuse.SESSION_ENDED])
    def test_an_end_releases_only_what_is_in_transit(self, excuse):
        traffic = Traffic()
        client = traffic.client(is_persistent=False).receive(range(75))
        if excuse == Excuse.UNSUBSCRIBED:
            client.change("t", None, 99.5)
        else:
            client.leave(99.5)
        assert traffic.result() == (5, {excuse: 10})

    def test_qos_0_is_lost_only_around_a_failure(self):
        traffic = Traffic()
        traffic.client(qos=0).receive(range(50)).receive(range(150, 200))
        traffic.fail(GATEWAY, "gw2", 100)
        assert traffic.result() == (83, {Excuse.QOS_0_FAILURE: 17})  # from 95 s to 111 s

    def test_qos_0_is_lost_only_around_an_absence(self):
        traffic = Traffic()
        traffic.client(qos=0).receive(range(50)).leave(99.5).connect(119.5).receive(range(115, 200))
        assert traffic.result() == (35, {Excuse.QOS_0_OFFLINE: 30})  # from 90 s to 119 s

    @pytest.mark.parametrize(("window", "violations"), [(3, 0), (1, 2)])
    def test_a_clean_member_takes_at_most_its_window_with_it(self, window, violations):
        traffic = Traffic(2)
        traffic.client(GROUP).receive(n for n in EVERYTHING if n not in (87, 88, 89))
        traffic.client(GROUP, is_persistent=False, receive_maximum=window).leave(99.5)
        assert traffic.result() == (violations, {Excuse.MEMBER_LEFT: window})


class TestRepeats:
    def repeating(self, numbers, at=0, **fields):
        """Message 89 is the last before a reconnect."""
        traffic = Traffic()
        client = traffic.client(**fields).receive(range(90)).leave(99.5).connect(100, "gw2")
        client.receive(numbers, at=at).receive(range(90, 200))
        return traffic

    @pytest.mark.parametrize(
        ("numbers", "violations", "excused"),
        [((87, 88, 89), 0, 3), ((70, 89), 1, 1), ((89, 88), 1, 1), ((89, 89), 1, 1)],
    )
    def test_a_reconnect_repeats_recent_messages_once_and_in_order(self, numbers, violations, excused):
        assert self.repeating(numbers).result() == (violations, {Excuse.RECONNECT: excused})

    def test_it_repeats_at_most_the_window(self):
        traffic = self.repeating((87, 88, 89), receive_maximum=2)
        assert traffic.result() == (1, {Excuse.RECONNECT: 2})
        assert "the end of c0@gw1 at 99.5 s excuses only 2" in traffic.violations()[0]

    def test_a_repeat_precedes_new_messages(self):
        traffic = Traffic()
        client = traffic.client().receive(range(90)).leave(99.5).connect(100)
        client.receive([90, 89, *range(91, 200)])
        assert traffic.result() == (1, {})

    @pytest.mark.parametrize(("failure", "excused"), [((GATEWAY, "gw1"), 2), ((EDGE, "edge1"), 0)])
    def test_a_failure_loses_the_acknowledgements_since_it_began(self, failure, excused):
        traffic = self.repeating((60, 70, 80))
        traffic.fail(*failure, 80, seconds=30)
        assert traffic.result() == (3 - excused, {Excuse.ACKNOWLEDGEMENT_LOST: 2} if excused else {})

    def test_another_members_reconnect_repeats_nothing(self):
        traffic = Traffic()
        traffic.client(GROUP).receive(EVERYTHING)
        traffic.client(GROUP).leave(99.5).connect(100).receive([89])
        assert traffic.result() == (1, {})

    @pytest.mark.parametrize(("is_application", "violations"), [(False, 2), (True, 4)])
    def test_a_coordinators_failure_repeats_a_recent_dispatch_and_its_write(self, is_application, violations):
        traffic = Traffic()
        traffic.client(GROUP, is_application=is_application).receive(EVERYTHING)
        traffic.client(GROUP, is_application=is_application).receive([50, 89, 89, 89], at=105)
        traffic.fail(GATEWAY, "gw2", 100)
        excused = {} if is_application else {Excuse.DISPATCHED_AGAIN: 1, Excuse.WRITTEN_AGAIN: 1}
        assert traffic.result() == (violations, excused)

    @pytest.mark.parametrize(("resend_arrives_at", "violations"), [(99.5, 0), (80, 1)])
    def test_a_coordinators_failure_repeats_a_recent_resend(self, resend_arrives_at, violations):
        traffic = Traffic()
        traffic.messages[65].sent_through.append("gw2")
        traffic.client(GROUP).receive(EVERYTHING)
        traffic.client(GROUP).receive([65], at=resend_arrives_at).receive([65], at=105)
        traffic.fail(GATEWAY, "gw2", 100)
        assert traffic.result()[0] == violations

    @pytest.mark.parametrize(("copies", "at", "result"), [(1, 0, (0, 1)), (2, 0, (1, 1)), (1, 260, (1, 0))])
    def test_a_publishers_resend_adds_one_copy_in_time(self, copies, at, result):
        traffic = Traffic()
        traffic.messages[199].sent_through.append("gw2")
        traffic.client().receive(EVERYTHING).receive([199] * copies, at=at)
        violations, excused = traffic.result()
        assert (violations, excused.get(Excuse.RESENT, 0)) == result

    @pytest.mark.parametrize("role", [ROUTER, SINK])
    def test_no_failure_excuses_a_repeat_at_qos_0(self, role):
        traffic = self.repeating([89], qos=0)
        traffic.fail(role, role, 100)
        assert traffic.result() == (1, {})


class TestRetained:
    def traffic(self, **limits):
        """Only message 0 is a retained value."""
        traffic = Traffic(**limits)
        traffic.messages[0].retain = True
        return traffic

    @pytest.mark.parametrize(("times", "violations"), [([301], 0), ([301, 302], 1), ([340], 2)])
    def test_a_subscribe_brings_one_copy_in_time(self, times, violations):
        traffic = self.traffic()
        client = traffic.client().receive(EVERYTHING).change("t", 1, 300)
        for at in times:
            client.receive([0], at=at, retain=True)
        assert traffic.result() == (violations, {})

    @pytest.mark.parametrize(("at", "result"), [(305, (0, {Excuse.UNSUBSCRIBED: 1})), (320, (1, {}))])
    def test_an_unsubscribe_releases_only_a_recent_read(self, at, result):
        traffic = self.traffic()
        traffic.client().receive(EVERYTHING).change("t", 1, 300).change("t", None, at)
        assert traffic.result() == result

    def test_an_end_releases_a_copy_and_a_live_message_although_their_bounds_are_equal(self):
        traffic = self.traffic()
        traffic.messages[1:] = [Message("t", 1, 1, 100, ["gw1"], acknowledged_at=100.05, delivered_at=100.1)]
        traffic.client("other", is_persistent=False).change("t", 1, 99).leave(101)
        assert traffic.result() == (0, {Excuse.SESSION_ENDED: 2})

    @pytest.mark.parametrize(("queued", "result"), [(2, (0, {Excuse.HALF_QUEUE: 1})), (50, (1, {}))])
    def test_live_messages_overtake_the_copy_only_if_they_fill_half_the_queue(self, queued, result):
        traffic = self.traffic(queued=queued)
        client = traffic.client("other").change("t", 1, 99.5)
        client.receive([90]).receive([0], retain=True).receive(range(91, 200))
        assert traffic.result() == result

    @pytest.mark.parametrize(
        ("ahead", "first_at", "violations"), [(5, 104.5, 0), (4, 104.5, 1), (5, 103.5, 1)]
    )
    def test_a_slow_client_may_be_the_only_one_to_have_seen_that_half(self, ahead, first_at, violations):
        traffic = self.traffic(queued=10)
        for message in traffic.messages[90:95]:
            message.delivered_at = first_at + message.number - 90
        client = traffic.client("other").change("t", 1, 99.5)
        client.receive(range(90, 90 + ahead)).receive([0], retain=True).receive(range(90 + ahead, 200))
        assert len(traffic.violations()) == violations


class TestOfflineEdge:
    """Nobody can know of a client that has moved to it."""

    @pytest.mark.parametrize(
        ("offline", "returns", "times", "violations"),
        [
            ((40, 90), ["edge1"], [80], 0),
            ((40, 90), ["edge1"], [80, 81], 1),
            ((40, 90), ["edge1"], [70], 1),
            ((40, 90), ["gw2"], [80], 1),
            ((40, 90), ["edge1", "gw2"], [80], 1),
            ((40, 55), ["edge1"], [80], 1),
            ((60, 90), ["edge1"], [80], 1),
        ],
    )
    def test_the_previous_will_may_come_once_after_its_delay(self, offline, returns, times, violations):
        traffic, will = Traffic(), Message("will", 0, 2, 1, ["gw1"], delay=30)
        traffic.history.wills["will"] = [will]
        traffic.history.offline.append(Failure(EDGE, "edge1", *offline))
        client = traffic.client("other")
        client.connection.will = will
        for at, node in enumerate(returns, 50):
            client.leave(at).connect(at + 0.5, node)
        traffic.client("will").session.arrivals += [Arrival("will", 0, 2, at, 0) for at in times]
        assert len(traffic.violations()) == violations

    @pytest.mark.parametrize(
        ("left", "offline_at", "numbers", "violations"),
        [
            ("edge2", 90, (90, 91, 88, 89), 0),
            ("edge2", 90, (90, 91, 89, 88), 1),
            ("edge2", 90, (91, 90, 88, 89), 1),
            ("edge2", 100, (90, 91, 88, 89), 2),
            ("gw1", 90, (90, 91, 88, 89), 2),
        ],
    )
    def test_its_messages_may_pass_only_those_in_another_uplink(self, left, offline_at, numbers, violations):
        traffic = Traffic()
        history = traffic.history
        history.nodes = history.nodes | {"edge2": Node("", 4, is_edge=True)}
        history.offline.append(Failure(EDGE, "edge1", offline_at, 102))
        history.publishers["t"] = (
            traffic.client("other", node=left).leave(99.5).connect(99.6, "edge1").session.client
        )
        for message in traffic.messages[88:92]:
            message.sent_through, message.delivered_at = [left], 102
        for message in traffic.messages[90:92]:
            message.sent_through, message.spooled_by = ["edge1"], "edge1"
        traffic.client().receive([*range(88), *numbers, *range(92, 200)])
        assert len(traffic.violations()) == violations


@pytest.mark.parametrize(
    ("accepted_at", "times", "result"),
    [
        (50, [60], (0, {})),
        (50, [90], (1, {})),
        (NEVER, [], (0, {})),
        (NEVER, [60], (0, {Excuse.NO_CONNACK: 1})),
        (NEVER, [60, 61], (1, {})),
        (NEVER, [90], (1, {})),
    ],
)
def test_a_will_comes_in_time_and_an_abandoned_connect_may_have_one(accepted_at, times, result):
    traffic, will = Traffic(), Message("will", 0, 2, 50, ["gw1"])
    traffic.history.wills["will"] = [will]
    connection = Connection("gw1", 50, accepted_at, True, 51, GIVEN_UP, 51, will)
    traffic.client("other").leave(49).session.connections.append(connection)
    witness = traffic.client("will").session
    witness.arrivals += [Arrival("will", 0, 2, at, 0) for at in times]
    assert traffic.result() == result


def test_the_report_shows_what_an_excuse_covered():
    traffic = Traffic()
    client = traffic.client(receive_maximum=3).receive(range(90)).leave(99.5).connect(100)
    client.receive(range(88, 100)).leave(109.5).connect(110).receive(range(99, 200))
    verdict = judge(traffic.history)
    coverage = verdict.rows[Guarantee.NO_DUPLICATES].coverage
    assert coverage == {Excuse.RECONNECT: (3, 2, 2, 3, "the end of c0@gw1 at 99.5 s")}
    assert "resent after a reconnect: 3, 2, 2 of 3" in verdict_table(verdict).columns[-1].cells
