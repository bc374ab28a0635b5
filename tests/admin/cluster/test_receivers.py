"""The route test, for every kind of subscriber and against the router's rules."""

from collections.abc import Iterable
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from admin.cluster.nodes import TablePartition
from admin.cluster.receivers import LeftOut, Message, RouteTest, RoutingContext, route_test
from sluicemq.contracts.kafka_topics import KafkaTopics, subscription_partition
from sluicemq.contracts.route_table import routes_of, takes
from sluicemq.contracts.subscription_record import SubscriptionRecord

NAMES = KafkaTopics()
AROUND = RoutingContext(
    NAMES, {"away": False, "here": True}.get, (TablePartition(0, 10, 10), TablePartition(1, 10, 10)),
    {"": "round_robin", "sticky": "sticky"},
)  # fmt: skip


def ask(
    *records: SubscriptionRecord, qos: int = 1, client_id: str | None = None, most: int = 1000
) -> RouteTest:
    return route_test(Message("a/b", qos, client_id), records, AROUND, most)


def targets(found: RouteTest) -> dict[str, tuple[str, str, int]]:
    return {
        receiver.client_id: (receiver.target, receiver.kafka_topic, receiver.qos)
        for receiver in found.receivers
    }


def test_each_kind_of_subscriber() -> None:
    records = [
        SubscriptionRecord("here", "a/+", "gw1", 2),
        SubscriptionRecord("device", "a/b", "gw1", 1, kind="device"),
        SubscriptionRecord("device0", "a/b", "gw2", 0, kind="device"),
        SubscriptionRecord("app", "#", "gw1", 2, kind="app", target="app"),
    ]
    persisted = ("persisted", "tbmq.msg.persisted", 1)
    assert targets(ask(*records)) == {
        "here": ("node", "tbmq.msg.downlink.basic.gw1", 1),
        "device": persisted,
        "device0": ("node", "tbmq.msg.downlink.basic.gw2", 0),
        "app": ("application", "tbmq.msg.app.app", 1),
    }
    at_zero = targets(ask(*records, qos=0))
    assert {target for target, _, _ in at_zero.values()} == {"node"}
    assert {qos for _, _, qos in at_zero.values()} == {0}


def test_share_groups() -> None:
    member = SubscriptionRecord("m1", "a/+", "gw1", 1, share_group="sticky")
    found = ask(
        member,
        replace(member, client_id="m2", node="gw2", online=False),
        replace(member, client_id="m3", share_group="other"),
        replace(member, client_id="app", kind="app", target="a.slw"),
    )
    assert (found.receivers, found.total) == ([], 3)
    assert [
        (group.group, group.filter, group.strategy, group.kafka_topic, len(group.members))
        for group in found.groups
    ] == [
        ("other", "a/+", "round_robin", "tbmq.msg.shared", 1),
        ("sticky", "a/+", "sticky", "tbmq.msg.app.shared.a.slw", 1),
        ("sticky", "a/+", "sticky", "tbmq.msg.shared", 2),
    ]
    assert found.groups[0].members[0].filter == "$share/other/a/+"
    assert [member.is_connected for member in found.groups[2].members] == [True, False]


def test_excluded_subscribers_have_a_reason() -> None:
    found = ask(
        SubscriptionRecord("pub", "a/b", "gw1", no_local=True),
        SubscriptionRecord("away", "a/b", "gw1"),
        SubscriptionRecord("later", "a/b", "gw1", kind="of a newer version"),
        SubscriptionRecord("away", "a/+", "gw1", 1, kind="device"),
        client_id="pub",
    )
    assert found.left_out == [
        LeftOut("pub", "a/b", "no_local"), LeftOut("away", "a/b", "offline"), LeftOut("later", "a/b", "not_served"),
    ]  # fmt: skip
    assert [receiver.client_id for receiver in found.receivers] == ["away"]


def test_a_client_counts_once_and_long_lists_are_truncated() -> None:
    found = ask(*(SubscriptionRecord("c", filter, "gw1") for filter in ("a/b", "a/+", "#")), most=2)
    assert (found.total, len(found.receivers), found.is_cut) == (1, 2, True)
    assert not ask(SubscriptionRecord("c", "#", "gw1")).is_cut


def test_table_membership_is_unknown_while_the_table_lags() -> None:
    filters = {subscription_partition(filter, 2): filter for filter in ("a/b", "a/+", "#", "+/b")}
    around = replace(AROUND, table=(TablePartition(0, 10, 10), TablePartition(1, 10, 11)))
    found = route_test(
        Message("a/b"), [SubscriptionRecord("c", filters[number], "gw1") for number in (0, 1)], around
    )
    assert [receiver.is_in_table for receiver in found.receivers] == [True, None]
    assert found.table == list(around.table)
    unknown = route_test(Message("a/b"), [SubscriptionRecord("c", "#", "gw1")], replace(around, table=()))
    assert unknown.receivers[0].is_in_table is None


RECORDS = st.builds(
    SubscriptionRecord, st.sampled_from("abc"), st.sampled_from(["a/b", "#"]), st.just("gw1"),
    st.integers(0, 2), st.sampled_from([None, "g"]), kind=st.sampled_from(["node", "device", "app"]),
    target=st.sampled_from([None, "t"]), no_local=st.booleans(),
)  # fmt: skip


@given(st.lists(RECORDS, max_size=8), st.integers(0, 2))
def test_receivers_agree_with_routes(records: Iterable[SubscriptionRecord], qos: int) -> None:
    records = list(records)
    around = replace(AROUND, is_connected=lambda _: None)
    found = route_test(Message("a/b", qos), records, around)
    listed = [*found.receivers, *(member for group in found.groups for member in group.members)]
    served = [record for record in records if any(takes(kind, qos) for kind, _ in routes_of(record))]
    assert sorted((receiver.client_id, receiver.filter) for receiver in listed) == sorted(
        (receiver.client_id, receiver.subscribed_filter) for receiver in served
    )
    assert len(found.left_out) == len(records) - len(served)
    assert all(receiver.qos <= qos for receiver in listed)
