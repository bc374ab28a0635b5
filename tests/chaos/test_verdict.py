"""The verdict finds what is wrong in a history, and excuses only what the guarantees document."""

import re
from dataclasses import replace

import pytest

from sluicemq.contracts.presence_record import PresenceChange
from sluicemq.formats import system_topics
from tests.chaos import steady_traffic
from tests.chaos.history import (
    ABANDONED,
    CLOSED,
    DISCONNECTED,
    DROPPED,
    EDGE,
    GATEWAY,
    NEVER,
    ROUTER,
    SINK,
    Arrival,
    Backup,
    Change,
    Failure,
    History,
    Message,
    PresenceArrival,
    Session,
)
from tests.chaos.report import read_history, write_history
from tests.chaos.steady_traffic import GROUP, NODES
from tests.chaos.verdict import Guarantee, judge

ACKNOWLEDGEMENTS, SUBSCRIPTIONS, LOSS, DUPLICATES, ORDER, RETAINED, WILLS, SESSIONS, PRESENCE, BACKUP, *_ = (
    Guarantee
)


class Run:
    """A history in which message n of five is published on `t` at 100 (n + 1) s, and acknowledged a second later.

    No healthy time passes in the first 600 s: test_bounds.py has the deadlines.
    """

    def __init__(self, qos=1, retained=()):
        self.qos = qos
        self.messages = [
            Message("t", n, qos, at, ["gw1"], n in retained, acknowledged_at=at + 1, delivered_at=at + 2)
            for n, at in enumerate(range(100, 600, 100))
        ]
        self.history = History(
            NODES, {"t": self.messages}, began_at=50, stalls=[Failure("fleet", "", 0, 590)]
        )

    def client(self, filter="t", qos=2, at=0, is_persistent=True, node="gw1"):
        session = Session(f"c{len(self.history.sessions)}", is_persistent)
        self.history.sessions.append(session)
        return Client(self, session, min(qos, self.qos)).connect(at, node).change(filter, qos, at)

    def fail(self, role, component, at):
        self.history.failures.append(Failure(role, component, at, at + 5))

    def spool(self, *numbers):
        for number in numbers:
            self.messages[number].sent_through, self.messages[number].spooled_by = ["edge1"], "edge1"
            self.messages[number].delivered_at = 450

    def found(self):
        """Each violation's guarantee, and the number of the first message that it names."""
        return [
            (guarantee, int(named[1]) if (named := re.search(r"#(\d)", case.violation)) else None)
            for guarantee, row in judge(self.history).rows.items()
            for case in row.violations
        ]


class Client(steady_traffic.Client):
    def change(self, filter, qos, at, takes=1):
        self.session.changes.append(Change(filter, qos, at, at + takes))
        self.now = at
        return self

    def receive(self, *numbers, qos=None, at=0, topic="t", **flags):
        """Each arrives 2 s after its publish, or else as soon as possible."""
        for number in numbers:
            self.now = max(self.now + 0.1, at, self.traffic.messages[number].sent_at + 2)
            level, connection = self.qos if qos is None else qos, len(self.session.connections) - 1
            self.session.arrivals.append(Arrival(topic, number, level, self.now, connection, **flags))
        return self


def test_the_rows_are_those_of_the_documented_table(pytestconfig):
    page = (pytestconfig.rootpath / "docs" / "guarantees.md").read_text()
    table = page.partition("| Subject | Guarantee |")[2].partition("\n\n")[0]
    assert re.findall(r"^\| \[(.+?)]", table, re.MULTILINE) == list(judge(History({}, presence=[])).rows)


def test_a_guarantee_without_a_case_fails_the_run():
    run = Run()
    run.client().receive(0, 1, 2, 3, 4)
    verdict = judge(run.history)
    assert verdict.violations == [
        f"{guarantee}: nothing was checked" for guarantee in (RETAINED, WILLS, SESSIONS)
    ]
    assert [row.checked.total() for row in verdict.rows.values()] == [10, 6, 4, 5, 5, 0, 0, 0]


def test_a_saved_history_is_read_back_whole(tmp_path):
    run = Run()
    run.client().receive(0, 2).change("t", None, 400, NEVER)
    run.fail(EDGE, "edge1", 7)
    write_history(run.history, tmp_path / "history.json")
    assert read_history(tmp_path / "history.json") == run.history


def test_only_an_intact_payload_is_identified():
    run = Run()
    payload = run.messages[3].payload
    assert run.history.identify("t", payload) is run.messages[3]
    for topic, other in [("u", payload), ("t", payload[:-1]), ("t", b""), ("t", payload.replace(b"3", b"5"))]:
        assert run.history.identify(topic, other) is None


@pytest.mark.parametrize(
    ("field", "value"), [("rejection", 0x80), ("acknowledged_at", NEVER), ("delivered_at", NEVER)]
)
def test_a_publish_must_be_accepted_and_reach_somebody(field, value):
    run = Run()
    setattr(run.messages[2], field, value)
    assert run.found() == [(ACKNOWLEDGEMENTS, 2)]


class TestOneSubscription:
    @pytest.mark.parametrize(
        ("numbers", "found"),
        [
            ((1, 2, 3, 4), [(SUBSCRIPTIONS, 0)]),
            ((0, 3, 1), [(LOSS, 2), (LOSS, 4), (ORDER, 1)]),
            ((0, 1, 2, 3, 4, -1), [(SUBSCRIPTIONS, None)]),
        ],
    )
    def test_no_failure_excuses_a_missing_late_or_altered_message(self, numbers, found):
        run = Run()
        run.history.failures.append(Failure(GATEWAY, "gw1", 0))
        run.client().receive(*numbers)
        assert run.found() == found

    def test_a_gap_is_certain_but_the_end_is_awaited(self):
        run = Run()
        run.client().receive(0, 2, 3)
        assert [case[:3] for case in judge(run.history).awaited(600)] == ["t#4"]
        run.history.aborted_at = 600
        assert run.found() == [(LOSS, 1)]

    def test_only_gaps_count_in_a_clean_session_that_has_ended(self):
        run = Run()
        run.client(is_persistent=False).receive(0, 2).leave(600)
        assert run.found() == [(LOSS, 1)]

    @pytest.mark.parametrize(
        ("qos", "granted", "is_resent", "reconnects", "is_permitted"),
        [
            (2, 2, True, True, False),
            (2, 1, True, False, False),
            (1, 1, False, False, False),
            (1, 1, True, False, True),
            (1, 1, False, True, True),
        ],
    )
    def test_a_duplicate_needs_a_reconnect_on_a_qos_1_hop(
        self, qos, granted, is_resent, reconnects, is_permitted
    ):
        run = Run(qos)
        run.messages[0].sent_through += ["gw2"] * is_resent
        client = run.client(qos=granted).receive(0)
        if reconnects:
            client.leave(103).connect(120)
        client.receive(0, 1, 2, 3, 4)
        assert run.found() == ([] if is_permitted else [(DUPLICATES, 0)])

    @pytest.mark.parametrize(("qos", "at", "late"), [(1, 350, [1]), (2, 350, [1, 2]), (1, 150, [1, 2])])
    def test_messages_before_the_suback_are_optional_but_ordered_unless_resent(self, qos, at, late):
        run = Run(qos)
        run.messages[2].sent_through.append("gw2")
        run.client(at=at).receive(3, 1, 2, 4)
        assert run.found() == [(ORDER, number) for number in late]

    @pytest.mark.parametrize(
        ("numbers", "is_offline", "found"),
        [
            ((3, 0, 1, 2, 4), True, []),
            ((0, 1, 3, 2, 4), False, [(ORDER, 2)]),
            ((3, 0, 2, 1, 4), True, [(ORDER, 1)]),
            ((0, 1, 3, 4), True, [(LOSS, 2)]),
        ],
    )
    def test_only_an_offline_edges_spool_is_overtaken_through_another_node(self, numbers, is_offline, found):
        run = Run()
        run.spool(0, 1, 2)
        run.history.offline += [Failure(EDGE, "edge1", 99, 449)] * is_offline
        run.client().receive(*numbers)
        assert run.found() == found

    def test_a_delayed_message_must_not_be_early(self):
        run = Run()
        for message in run.messages:
            message.delay = 10
        run.client().receive(0, at=110).receive(1, at=205).receive(2, 3, 4, at=510)
        assert run.found() == [(SUBSCRIPTIONS, 1)]


class TestChangingFilters:
    @pytest.mark.parametrize(
        ("failure", "leaves_at", "is_required"),
        [
            (None, 450, True),
            (None, 303, False),
            ((ROUTER, "router", 199), 450, False),
            ((ROUTER, "router", 150), 450, True),
            ((SINK, "sink", 199), 450, True),
            ((EDGE, "edge1", 199), 450, True),
        ],
    )
    def test_qos_0_is_required_while_connected_and_without_a_failure(self, failure, leaves_at, is_required):
        run = Run()
        if failure:
            run.fail(*failure)
        client = run.client(qos=0).receive(0).change("#", 1, 201.5).receive(2, qos=1)
        client.leave(leaves_at).connect(460).receive(3, 4, qos=1)
        assert run.found() == [(LOSS, 1)] * is_required

    @pytest.mark.parametrize(("takes", "is_required"), [(200, True), (247, False), (NEVER, False)])
    def test_qos_0_may_wait_for_an_open_subscribe(self, takes, is_required):
        run = Run()
        client = run.client(qos=0).receive(0).change("#", 1, 201.5, takes).receive(2, qos=1)
        client.leave(450).connect(460).receive(3, 4, qos=1)
        assert run.found() == [(LOSS, 1)] * is_required

    def test_filters_may_take_turns_at_keeping_the_qos_up(self):
        run = Run()
        run.client(qos=1).receive(0, 1, 2, 3).change("#", 1, 510).change("t", 0, 520).receive(4, qos=0)
        assert run.found() == [(SUBSCRIPTIONS, 4)]

    @pytest.mark.parametrize(("qos", "found"), [(0, []), (1, [(SUBSCRIPTIONS, 1)]), (2, [])])
    def test_a_message_in_transit_has_the_old_or_the_new_qos(self, qos, found):
        run = Run(2)
        run.client(qos=0).receive(0).change("#", 2, 201).receive(1, qos=qos).receive(2, 3, 4, qos=2)
        assert run.found() == found

    @pytest.mark.parametrize(("takes", "found"), [(1, [(SUBSCRIPTIONS, 4)]), (100, [])])
    @pytest.mark.parametrize("change", [("#", 2), ("t", None)])
    def test_a_change_is_certain_once_it_is_acknowledged(self, change, takes, found):
        run = Run(2)
        run.client(qos=1).receive(0, 1, 2, 3).change(*change, 450, takes).receive(4)
        assert run.found() == found

    @pytest.mark.parametrize(("change", "lost"), [(("t", None), []), (("t", 1), [4]), (("#", None), [4])])
    def test_only_its_own_unsubscribe_releases_a_message(self, change, lost):
        run = Run()
        run.client().receive(0, 1, 2, 3).change(*change, 501)
        assert run.found() == [(LOSS, number) for number in lost]

    def test_qos_0_has_its_own_order_but_no_second_copy(self):
        run = Run()
        client = run.client(qos=0).change("#", 1, 250).receive(2, 3, 4, qos=1).receive(0, 1)
        assert run.found() == []
        client.receive(1, qos=1)
        assert run.found() == [(DUPLICATES, 1)]

    @pytest.mark.parametrize("lost_node", ["gw1", "gw2"])
    def test_no_loss_of_a_node_lets_a_message_arrive_at_both_levels(self, lost_node):
        run = Run()
        run.fail(GATEWAY, lost_node, 102)
        client = run.client(qos=0).change("t", 1, 100.5).leave(103).connect(110, "gw2")
        client.receive(0).receive(0, 1, 2, 3, 4, qos=1)
        assert run.found() == [(DUPLICATES, 0)]


class TestShareGroups:
    def test_each_message_reaches_some_member_in_any_order(self):
        run = Run()
        run.fail(GATEWAY, "gw1", 300)
        run.client(GROUP).receive(4, 0)
        run.client(GROUP).receive(1, 3).change(GROUP, None, 450)
        assert run.found() == [(LOSS, 2)]

    @pytest.mark.parametrize("qos", [1, 2])
    @pytest.mark.parametrize("cause", [GATEWAY, EDGE, "disconnect", ROUTER, "unsubscribe"])
    def test_only_qos_1_repeats_after_a_disconnect_or_a_nodes_failure(self, qos, cause):
        run = Run(qos)
        run.client(GROUP).receive(0, 1, 2, 3, 4, at=110)
        other = run.client(GROUP, node="edge1").receive(0)
        if cause == "disconnect":
            other.leave(103)
        elif cause == "unsubscribe":
            other.change(GROUP, None, 103)
        else:
            run.fail(cause, "edge1" if cause == EDGE else "other", 103)
        assert run.found() == (
            [] if qos == 1 and cause in (GATEWAY, EDGE, "disconnect") else [(DUPLICATES, 0)]
        )

    @pytest.mark.parametrize(
        ("qos", "leaves_at", "lost_node", "is_excused"),
        [
            (2, 201, None, True),
            (2, 150, None, False),
            (2, 450, None, False),
            (1, 201, None, False),
            (1, 201, "gw2", False),
            (2, 201, "gw2", True),
            (1, 201, "gw1", False),
            (1, 150, "gw2", False),
        ],
    )
    def test_what_ends_with_a_clean_member(self, qos, leaves_at, lost_node, is_excused):
        run = Run(qos)
        run.history.stalls.clear()
        run.client(GROUP).receive(0, 2, 3, 4)
        run.client(GROUP, is_persistent=False, node="gw2").leave(leaves_at)
        if lost_node:
            run.fail(GATEWAY, lost_node, 200)
        assert run.found() == ([] if is_excused else [(LOSS, 1)])

    @pytest.mark.parametrize("cause", [None, "was sent", "lost node", "passed on", "slow node"])
    def test_an_offline_member_keeps_no_unsent_message(self, cause):
        run = Run(2)
        online = run.client(GROUP).receive(1, 2, 3, 4)
        run.client(GROUP, node="edge1").leave(105).connect(600).receive(0, dup=cause == "was sent")
        run.fail(EDGE, "edge1" if cause == "lost node" else "edge2", 104)
        if cause == "passed on":
            online.leave(550)
        elif cause == "slow node":
            run.history.sessions[1].connections[0].opened_at = -200
        assert run.found() == ([] if cause else [(LOSS, 0)])


class TestRetained:
    @pytest.mark.parametrize("is_persistent", [False, True])
    @pytest.mark.parametrize(("copies", "found"), [([1], []), ([0], [(RETAINED, 1)]), ([], [(RETAINED, 1)])])
    def test_neither_a_live_message_nor_a_later_value_replaces_the_read(self, is_persistent, copies, found):
        run = Run(retained=(0, 1, 4))
        run.client(at=250, is_persistent=is_persistent).receive(*copies, retain=True).receive(2, 3, 4)
        assert run.found() == found

    def test_a_newer_value_or_the_end_of_the_subscription_does(self):
        run = Run(retained=(0, 2))
        run.client(at=250).receive(2, 3, 4)
        run.client(at=150).receive(1, 2, 3, 4, at=301)
        run.client(at=150, is_persistent=False).leave(152)
        assert run.found() == []

    def test_a_repeated_subscribe_brings_the_value_again(self):
        run = Run(retained=(0,))
        client = run.client().receive(0, 1).change("t", 2, 250).receive(2, 3, 4)
        assert run.found() == [(RETAINED, 0)]
        client.receive(0, retain=True)
        assert run.found() == []

    @pytest.mark.parametrize(("resends", "found"), [(2, []), (3, [(RETAINED, 0)])])
    def test_each_copy_of_a_value_that_was_in_flight_can_be_resent_once(self, resends, found):
        run = Run(1, retained=(0,))
        client = (
            run.client(at=150).receive(0, retain=True).change("t", 1, 151).receive(0, retain=True).leave(153)
        )
        client.connect(160).receive(*[0] * resends, retain=True, dup=True).receive(1, 2, 3, 4)
        assert run.found() == found

    def test_a_later_copy_does_not_take_the_only_subscribe_of_an_earlier_one(self):
        run = Run(retained=(0, 2))
        client = run.client(at=199).receive(0, retain=True).receive(1).leave(203)
        client.session.receive_maximum = 1  # the repeat of message 1 uses up this reconnect's excuse
        client.connect(210).receive(1).change("t", 2, 220).receive(0, retain=True).receive(2)
        client.change("t", 2, 350).receive(2, retain=True).receive(3, 4)
        assert run.found() == []
        client.receive(2, 2, 2, retain=True)
        assert (RETAINED, 2) in run.found()

    @pytest.mark.parametrize(("retained", "is_resent"), [((0, 4), False), ((0, 4), True), ((4,), False)])
    def test_a_copy_is_of_the_newest_value(self, retained, is_resent):
        run = Run(retained=retained)
        run.messages[0].sent_through += ["gw2"] * is_resent
        run.client().receive(0, 1, 2, 3, 4).receive(0, retain=True)
        assert run.found() == ([] if is_resent else [(RETAINED, 0)])

    @pytest.mark.parametrize(("is_persistent", "is_repeated"), [(True, True), (True, False), (False, True)])
    def test_a_copy_overtakes_no_live_value(self, is_persistent, is_repeated):
        run = Run(retained=(0, 1))
        client = run.client("t" if is_repeated else "other", is_persistent=is_persistent)
        client.change("t", 2, 250).receive(1, retain=True).receive(0, 1, 2, 3, 4)
        assert run.found() == [(RETAINED, 0)]

    def test_only_an_offline_edge_acknowledges_a_value_early(self):
        run = Run(retained=(0, 1))
        run.spool(1)
        run.client(at=250).receive(0, retain=True).receive(2, 3, 4)
        assert run.found() == [(RETAINED, 1)]
        run.history.offline.append(Failure(EDGE, "edge1", 199))
        assert run.found() == []


@pytest.mark.parametrize(
    ("end", "times", "failure", "is_right"),
    [
        *(
            (end, [201] * count, None, count == 1)
            for end in (DROPPED, ABANDONED, CLOSED)
            for count in (0, 1, 2)
        ),
        (DROPPED, [150], None, False),
        (DROPPED, [150], ("edge1", 145), True),
        (DROPPED, [], ("edge1", 199), False),
        (DROPPED, [], ("edge1", 59), True),
        (DROPPED, [201, 202], ("edge1", 199), False),
        (DISCONNECTED, [], None, True),
        (DISCONNECTED, [201], ("edge2", 199), False),
        (DISCONNECTED, [201], ("edge1", 199), True),
        (None, [201], None, False),
    ],
)
def test_wills(end, times, failure, is_right):
    run = Run()
    client, witness = run.client("other", at=60, node="edge1"), run.client("will")
    client.connection.will = Message("will", 0, 2, 60, ["edge1"])
    run.history.wills["will"] = [client.connection.will]
    if end:
        client.leave(200, end)
    if failure:
        run.fail(EDGE, *failure)
    for at in times:
        witness.receive(0, topic="will", qos=2, at=at)
    assert run.found() == ([] if is_right else [(WILLS, 0)])


def test_a_session_is_resumed_and_its_old_connection_closed():
    run = Run()
    old, new = run.client("other").leave(100, ABANDONED).connect(101).session.connections
    assert run.found() == []
    old.closed_at, new.session_present = NEVER, False
    assert run.found() == [(SESSIONS, None)] * 2


class TestPresence:
    """The connections a, b and c begin at 100, 200 and 300 s, and c stays. `+a` is online, `-a` offline, `!a` ended."""

    def run(self, messages):
        run, nodes = Run(), {"a": "gw1", "b": "edge1", "c": "gw2"}
        client = run.client("other", at=100).leave(190).connect(200, "edge1").leave(290).connect(300, "gw2")
        for connection, user in zip(client.session.connections, nodes, strict=True):
            connection.user = user
        witness = run.client(system_topics.PRESENCE).leave(401).connect(402)
        witness.connection.opened_at = 0  # so that it need not be reported itself
        states, run.history.presence = {"+": "online", "-": "offline", "!": "ended"}, []
        for number, (sign, user) in enumerate(messages.split()):
            change = PresenceChange("c0", states[sign], "", 0, nodes.get(user, "gw1"), user, user, number)
            run.history.presence.append(PresenceArrival(change, 400, 0))
        return run

    def wrong(self, run):
        return {case.kind for case in judge(run.history).rows[PRESENCE].violations}

    @pytest.mark.parametrize(
        ("messages", "kinds"),
        [
            ("+a -a +b -b +c", set()),
            ("+a -a +b +c -b", {"order", "last messages"}),
            ("+a +b -b +c", {"order"}),
            ("+a -b +c", {"order", "connections"}),
            ("+a -a +c", {"connections"}),
            ("+b -b +a -a +c", {"connections"}),
            ("+a -a +b", {"connections", "last messages"}),
            ("", {"connections", "last messages"}),
            ("+a -a +b -b +c -c", {"causes", "last messages"}),
            ("+a -a +x -x +b -b +c", {"causes"}),
            ("+a -a !a +b -b +c", {"causes"}),
            ("+a -a -a +b -b +c", {"repeats"}),
        ],
    )
    def test_wrong_messages_are_found(self, messages, kinds):
        assert self.wrong(self.run(messages)) == kinds

    def test_a_client_that_has_left_must_not_stay_online_even_after_a_failure(self):
        run = self.run("+a -a +b -b +c")
        run.history.sessions[0].connections[-1].ended_at = 350
        run.fail(GATEWAY, "gw2", 350)
        assert self.wrong(run) == {"last messages"}

    @pytest.mark.parametrize(("field", "kind"), [({"sequence": 3}, "order"), ({"node": "gw1"}, "causes")])
    def test_wrong_fields_are_found(self, field, kind):
        run = self.run("+a -a +b -b +c")
        last = run.history.presence.pop()
        run.history.presence.append(replace(last, change=replace(last.change, **field)))
        assert self.wrong(run) == {kind}

    @pytest.mark.parametrize(("connection", "kinds"), [(0, {"repeats"}), (1, set())])
    def test_only_a_reconnect_excuses_a_repeat(self, connection, kinds):
        run = self.run("+a -a +b -b +c")
        run.history.presence += [
            replace(event, at=403, connection=connection) for event in run.history.presence[3:]
        ]
        assert self.wrong(run) == kinds

    def test_a_lost_node_is_reported_early_and_an_offline_edge_may_report_nothing(self):
        run = self.run("+a -a +c")
        run.history.presence[1] = replace(run.history.presence[1], at=150)
        assert self.wrong(run) == {"causes", "connections"}
        run.fail(GATEWAY, "gw1", 140)
        run.fail(EDGE, "edge1", 199)
        assert self.wrong(run) == set()

    def test_it_is_saved_with_the_history(self, tmp_path):
        history = self.run("+a -a").history
        write_history(history, tmp_path / "history.json")
        assert read_history(tmp_path / "history.json") == history


class TestBackup:
    def restore(self, run, name, is_persistent=True):
        run.history.backups = run.history.backups or [Backup(350, 450)]
        run.history.backups[0].restored.append(session := Session(name, is_persistent))
        return Client(run, session, run.qos).connect(1000)

    @pytest.mark.parametrize(
        ("numbers", "is_at_edge", "lost"), [((1, 2), False, []), ((1,), False, [2]), ((), True, [1])]
    )
    def test_it_has_what_was_acknowledged_before_and_delivered_afterwards(self, numbers, is_at_edge, lost):
        run = Run()
        run.client().receive(0, at=440).receive(1, 2, 3, 4, at=460)
        if is_at_edge:
            run.spool(1, 2)
            run.messages[1].delivered_at, run.messages[2].delivered_at = 202, 351
        self.restore(run, "c0").receive(*numbers)
        assert run.found() == [(BACKUP, number) for number in lost]

    @pytest.mark.parametrize(
        ("numbers", "dup", "is_twice"),
        [((0,), False, True), ((0,), True, False), ((1, 1), False, True), ((1,), False, False)],
    )
    def test_an_exact_one_repeats_a_qos_2_message_only_as_a_resend(self, numbers, dup, is_twice):
        run = Run(qos=2)
        run.client().receive(0, at=300).receive(1, 2, 3, 4, at=440)
        self.restore(run, "c0").receive(*numbers, dup=dup)
        run.history.backups[0].is_exact = True
        assert [guarantee for guarantee, _ in run.found()] == [BACKUP] * is_twice

    def test_any_member_may_have_a_shared_message(self):
        run = Run()
        run.client(GROUP).receive(0, 3, 4, at=460)
        run.client(GROUP).receive(1, 2, at=460)
        self.restore(run, "c0").receive(1)
        self.restore(run, "c1").receive(0)
        assert run.found() == [(BACKUP, 2)]

    @pytest.mark.parametrize(("value", "found"), [(0, [(BACKUP, 2)]), (2, []), (3, [])])
    def test_it_has_the_sessions_and_the_retained_values(self, value, found):
        run = Run(retained=(0, 2, 3))
        run.client("other")
        self.restore(run, "c0").connection.session_present = False
        self.restore(run, "reader", is_persistent=False).receive(value, retain=True)
        assert run.found() == [(BACKUP, None), *found]
