"""The dispatch rules, without I/O."""

from collections.abc import Mapping, Sequence

import pytest

from coordinator.shares.dispatch import (
    Deliver,
    Dispatch,
    Mark,
    Park,
    SharedMessage,
    Unpark,
    Write,
    is_abandoned,
    receiver,
)
from coordinator.subscriptions.groups import Member
from sluicemq.contracts.share_strategies import Strategies, StrategyName
from sluicemq.contracts.shared_record import SOURCES, RecordHeaders
from sluicemq.formats.message_table import PROBE_KEY

G = "$share/g/t"


def message(qos: int = 1, source: str = "0:0", group: str = G, sent_by: str = "p@n") -> RecordHeaders:
    """Headers of a record in `tbmq.msg.shared`; `sent_by` is client id, `@`, and gateway."""
    client_id, _, node = sent_by.encode().partition(b"@")
    return [
        ("client-id", client_id), ("node", node), ("qos", b"%d" % qos),
        ("topic", b"t"), ("id", source.encode()), ("filter", group.encode()),
    ]  # fmt: skip


def member(
    name: str, qos: int = 2, *, persistent: bool = True, online: bool = True, node: str = "n"
) -> Member:
    return Member(name, node, qos, persistent, online)


def planned(dispatch: Dispatch, *members: Member, nodes: Sequence[str] | None = None) -> list[Write]:
    """Plan and commit; returns the writes."""
    writes = dispatch.plan(lambda _: members, nodes)
    dispatch.planned()
    return writes


def taken(count: int, qos: int = 1) -> Dispatch:
    dispatch = Dispatch()
    for number in range(count):
        dispatch.take(number, b"%d" % number, message(qos, f"0:{number}"))
    return dispatch


def chosen(writes: Sequence[Write]) -> list[str]:
    return [write.member.client_id for write in writes if isinstance(write, Deliver)]


def test_members_online_take_turns() -> None:
    a, b, away = member("a"), member("b", persistent=False), member("away", online=False)
    writes = planned(taken(5), a, away, b)
    assert chosen(writes) in (["a", "b"] * 2 + ["a"], ["b", "a"] * 2 + ["b"])
    assert [write.sequence for write in writes if isinstance(write, Deliver)] == list(range(5))


@pytest.mark.parametrize("name", StrategyName)
def test_a_strategy_chooses_among_online_members(name: StrategyName) -> None:
    """No strategy may choose a member that is offline or whose gateway is unavailable."""
    away, lost, here = member("away", online=False), member("lost", node="x"), member("here", node="m")
    dispatch = Dispatch(strategies=Strategies(StrategyName.RANDOM, {"g": name}))
    for number in range(20):
        dispatch.take(number, b"", message(source=f"0:{number}", sent_by=f"p{number}@x"))
    assert chosen(planned(dispatch, away, lost, here, nodes=["n", "m"])) == ["here"] * 20


def test_a_strategy_sees_the_publisher_and_its_node() -> None:
    members = [member("a", node="n"), member("b", node="m"), member("c", node="m")]
    local = Dispatch(strategies=Strategies(StrategyName.LOCAL))
    by_client = Dispatch(strategies=Strategies(StrategyName.HASH_CLIENTID))
    for dispatch in (local, by_client):
        for number in range(60):
            sent_by = f"p{number % 20}@{'n' if number % 2 else 'm'}"
            dispatch.take(number, b"", message(source=f"0:{number}", sent_by=sent_by))
    got = chosen(planned(local, *members))
    assert set(got[1::2]) == {"a"}
    assert set(got[::2]) == {"b", "c"}
    got = chosen(planned(by_client, *members))
    assert got[:20] == got[20:40] == got[40:]
    assert len(set(got)) > 1


def test_only_persistent_members_at_qos_above_0_get_session_deliveries() -> None:
    for qos, granted, persistent, into_session in (
        (1, 1, True, True), (2, 1, True, True), (0, 2, True, False), (2, 0, True, False), (2, 2, False, False)
    ):  # fmt: skip
        [write] = planned(taken(1, qos), member("a", granted, persistent=persistent))
        assert isinstance(write, Deliver)
        assert write.is_into_session is into_session


def test_messages_are_parked_while_no_member_is_online() -> None:
    dispatch = taken(2)
    writes = planned(dispatch, member("a", online=False))
    assert [type(write) for write in writes] == [Mark, Park, Park]
    assert dispatch.parked == {G}
    dispatch.take(2, b"", message(0, "0:2"))
    assert planned(dispatch, member("a", online=False)) == []
    dispatch.take(3, b"", message(1, "0:3"))
    assert planned(dispatch, member("a", qos=0, online=False)) == []
    assert dispatch.take_dropped() == [G]
    dispatch.take(4, b"", message(1, "0:4"))
    assert planned(dispatch) == []
    assert dispatch.take_dropped() == [G]
    # A member reconnects: newer messages do not overtake parked ones.
    dispatch.take(5, b"", message(1, "0:5"))
    assert [type(write) for write in planned(dispatch, member("a"))] == [Park]


def test_members_on_missing_gateways_are_the_last_resort() -> None:
    gone, here = member("gone", node="x", persistent=False), member("here")
    assert chosen(planned(taken(4), gone, here, nodes=["n"])) == ["here"] * 4
    # A persistent session queues it until its client reconnects.
    assert chosen(planned(taken(1), gone, member("a", node="x"), nodes=["n"])) == ["a"]
    assert isinstance(planned(taken(1), gone, member("a", online=False), nodes=["n"])[-1], Park)
    # Better than dropping it: the list of gateways may be out of date.
    assert chosen(planned(taken(1), gone, nodes=["n"])) == ["gone"]


def test_router_duplicates_are_dropped() -> None:
    dispatch = taken(3)
    for offset, source in enumerate(("0:1", "0:2", "1:0", "0:3"), 3):
        dispatch.take(offset, b"", message(source=source))
    assert len(planned(dispatch, member("a"))) == 5
    dispatch.take(0, b"", message(source="7:7"))  # read again after a rebalance
    dispatch.take(
        7, b"", message(source=f"{SOURCES + 3}:1")
    )  # a message released by a member is never a duplicate
    dispatch.take(8, b"", message(source=f"{SOURCES + 3}:1"))
    assert len(planned(dispatch, member("a"))) == 2


def test_malformed_records_are_skipped() -> None:
    dispatch = Dispatch()
    dispatch.take(0, b"", [("topic", b"t"), ("id", b"0:0"), ("filter", f"$share/0/{PROBE_KEY}".encode())])
    assert dispatch.unreadable == 0
    dispatch.take(1, b"", [])
    dispatch.take(2, b"", message(group="t"))
    dispatch.take(3, b"", message(qos=7))
    assert (dispatch.unreadable, dispatch.pending, dispatch.state.next_offset) == (3, [], 4)


def test_parked_messages_are_delivered() -> None:
    dispatch = taken(2)
    planned(dispatch, member("a", online=False))
    back = member("a")
    parked = [(10 + n, SharedMessage(G, 1, b"", message())) for n in range(3)]
    first = dispatch.give(G, parked[:2], back, is_last=False)
    assert chosen(first) == ["a", "a"]
    assert first[-1] == Unpark(G, (10, 11))
    assert dispatch.parked == {G}
    dispatch.given()
    last = dispatch.give(G, parked[2:], back, is_last=True)
    assert last[1:] == [Unpark(G, (12,)), Unpark(G, None), Mark(G, False)]
    assert dispatch.parked == set()
    assert [write.sequence for write in (*first, *last) if isinstance(write, Deliver)] == [2, 3, 4]


def test_parked_messages_prefer_persistent_members() -> None:
    persistent, away, clean = member("a"), member("b", online=False), member("c", persistent=False)
    assert receiver([clean, away, persistent]) == persistent
    assert receiver([clean, away]) is None  # It is reserved for the persistent members,
    assert receiver([clean, member("d", qos=0)]) == clean  # unless none of them is left.
    assert receiver([member("x", node="x"), persistent], ["n"]) == persistent
    assert receiver([]) is None
    assert is_abandoned([])
    assert is_abandoned([member("d", qos=0, online=False)])
    assert not is_abandoned([away])
    dispatch = taken(1)
    planned(dispatch, away)
    assert dispatch.give(G, [], None, is_last=True) == [Unpark(G, None), Mark(G, False)]


def test_undo_restores_the_committed_state() -> None:
    dispatch = taken(2)
    groups: Mapping[str, list[Member]] = {G: [member("a", online=False)]}
    assert len(dispatch.plan(lambda group: groups[group])) == 3
    dispatch.undo()
    assert (dispatch.state.sequence, dispatch.parked, len(dispatch.pending)) == (0, set(), 2)
    assert chosen(planned(dispatch, member("b"))) == ["b", "b"]
    dispatch.undo()  # no effect after a commit
    assert dispatch.state.sequence == 2


@pytest.mark.parametrize(("remaining", "second"), [([], "a"), ([member("a")], "b")])
def test_a_group_keeps_its_turn_only_while_it_has_members(remaining, second):
    dispatch, members = taken(1), (member("a"), member("b"))
    assert chosen(planned(dispatch, *members)) == ["a"]
    dispatch.forget_empty({G}, lambda _: remaining)
    dispatch.take(1, b"", message(1, "0:1"))
    assert chosen(planned(dispatch, *members)) == [second]


def test_a_clean_members_queue_keeps_what_its_unreachable_node_cannot_take() -> None:
    at_qos_0, queued = member("a", 0, persistent=False), Member("b", "n", 1, False, clean_queue="$member/1")
    writes = planned(taken(4), at_qos_0, queued, nodes=[])
    assert chosen(writes) == ["b"] * 4
    assert all(isinstance(write, Deliver) and write.is_into_session for write in writes)


def test_a_clean_member_gets_the_parked_messages_before_new_ones() -> None:
    dispatch, clean = taken(1), Member("b", "n", 1, False, clean_queue="$member/1")
    dispatch.parked.add(G)
    assert [type(write) for write in planned(dispatch, clean)] == [Park]
    assert receiver([member("away", online=False), clean]) is clean
