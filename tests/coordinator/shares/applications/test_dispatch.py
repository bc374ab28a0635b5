"""Deduplication and dispatch for application share groups."""

from coordinator.shares.applications.dispatch import Delivery, GroupMessage, GroupPartition
from coordinator.shares.applications.members import Member, Members
from sluicemq.contracts.application_shares import SOURCES, GroupDeduplication
from sluicemq.contracts.share_strategies import UNKNOWN, Origin
from sluicemq.formats.message_table import PROBE_KEY


def headers(source: tuple[int, int], qos: bytes = b"1", filter: str = "t") -> list[tuple[str, bytes | None]]:
    return [
        ("client-id", b"p"),
        ("node", b"gw1"),
        ("qos", qos),
        ("topic", b"t"),
        ("id", b"%d:%d" % source),
        ("filter", filter.encode()),
    ]


def message(number: int, qos: int = 1) -> GroupMessage:
    return GroupMessage(1, number, qos, b"", (), UNKNOWN)


def test_a_returned_message_is_only_for_its_group_and_never_a_duplicate():
    partition = GroupPartition(2, 77, group="$share/g/t")
    records = [(9, "$share/g/t"), (10, "$share/other/t"), (3, "$share/g/t")]
    taken = [
        partition.take(at, b"", headers((SOURCES, id), filter=group))
        for at, (id, group) in enumerate(records)
    ]
    assert [message and message.offset for message in taken] == [0, None, 2]
    assert partition.deduplication == GroupDeduplication()


def test_duplicate_and_malformed_records_are_skipped() -> None:
    partition = GroupPartition(2, 77, 10, GroupDeduplication({0: 5}))
    taken = [
        partition.take(10, b"old", headers((0, 5))),
        partition.take(11, b"new", headers((0, 6), b"2")),
        partition.take(12, b"new", headers((0, 6))),
        partition.take(13, b"", headers((0, 7), filter=PROBE_KEY)),
        partition.take(14, b"", headers((0, 7), b"x")),
        partition.take(15, None, []),
        partition.take(17, None, headers((1, 0))),
    ]
    origin = Origin("p", "t", "gw1")
    assert taken[1] == GroupMessage(77, 11, 2, b"new", headers((0, 6), b"2"), origin)
    assert taken[6] == GroupMessage(77, 17, 1, b"", headers((1, 0)), origin)
    assert [taken[i] for i in (0, 2, 3, 4, 5)] == [None] * 5
    assert (partition.next_offset, partition.deduplication, partition.unreadable) == (
        18,
        GroupDeduplication({0: 6, 1: 0}),
        2,
    )


def test_only_effective_qos_above_0_is_queued_in_the_session() -> None:
    assert [
        [Delivery(message(0, published), Member("m", granted, "n")).is_into_session for granted in range(3)]
        for published in range(3)
    ] == [[False] * 3, [False, True, True], [False, True, True]]


def test_a_leave_during_a_batch_waits_for_its_end() -> None:
    members = Members()
    told: list[str] = []
    members.put("a", Member("a", 1, "n"))
    members.put("b", Member("b", 1, "n"))
    members.put("b", Member("b", 2, "n"))
    with members.batch() as chosen:
        assert chosen == (Member("a", 1, "n"), Member("b", 2, "n"))
        members.remove("a", lambda: told.append("a"))
        assert told == []
    assert told == ["a"]
    members.remove("b", lambda: told.append("b"))
    assert told == ["a", "b"]
    assert not members
