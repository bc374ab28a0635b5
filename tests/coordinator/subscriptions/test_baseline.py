"""A coordinator that skips old routes knows what one knows that has loaded and pruned them."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordinator.subscriptions.baseline import MOST_PENDING_RECORDS, Baseline, choose_baseline
from coordinator.subscriptions.state import SubscriptionState
from sluicemq.contracts.kafka_topics import subscription_partition
from sluicemq.contracts.state_record import COORDINATOR, EDGE, GatewayState, RouterSeen
from sluicemq.contracts.subscription_record import (
    SubscriptionRecord,
    encode_key,
    encode_value,
    node_of_plain_device,
)
from sluicemq.telemetry.counters import Counters

FORGED = 'x","kind":"device","node":"gw2","qos":1'
RECORDS = st.builds(
    SubscriptionRecord,
    client_id=st.sampled_from(["c", "d", "é"]),
    filter=st.sampled_from(["a", "+", "$exclusive/a", "$SYS/#", FORGED]),
    node=st.sampled_from(["gw1", "gw2", "gw2", "edge1"]),
    qos=st.integers(0, 2),
    share_group=st.sampled_from([None, None, None, "g"]),
    subscription_id=st.sampled_from([None, 7]),
    kind=st.sampled_from(["device", "device", "node", "app"]),
    online=st.sampled_from([True, True, True, False]),
)


def known(state):
    topics = "a", "$SYS/x", FORGED
    return (
        [set(state.pending.match(topic, qos)) for topic in topics for qos in (0, 1)],
        (len(state.pending), state.pending.bypassing, state.pending.version(1)),
        (state.groups.members("$share/g/a"), state.claims.holder("$exclusive/a")),
    )


@given(st.lists(st.tuples(RECORDS, st.integers(0, 4)), max_size=40), st.tuples(*[st.integers(0, 25)] * 2))
def test_skipping_equals_loading_and_pruning(log, versions):
    whole, skipping = SubscriptionState(Counters()), SubscriptionState(Counters())
    skipping.baseline = Baseline(versions, frozenset([b"gw2"]))
    ends, latest = [0, 0], {}
    for record, is_kept in log:
        key = encode_key(record.client_id, record.subscribed_filter)
        partition = subscription_partition(record.subscribed_filter, 2)
        for state in (whole, skipping):
            state.apply(partition, ends[partition], key, encode_value(record) if is_kept else None)
        latest[key] = record, ends[partition] < versions[partition]
        ends[partition] += 1
    for partition, version in enumerate(versions):
        whole.pending.prune(partition, version)
    assert known(skipping) == known(whole)
    for key, (record, is_old) in latest.items():
        if (location := skipping.locations.get(key)) != whole.locations.get(key):
            assert (location, record.node, record.kind, is_old) == (None, "gw2", "device", True)
            assert record.qos


def test_another_gateways_devices_leave_nothing_behind():
    state = SubscriptionState(Counters())
    state.baseline = Baseline((10,), frozenset([b"gw2"]))
    for offset, node in enumerate(["gw1", "gw2"]):
        record = SubscriptionRecord("c", "ü/#", node, 1, no_local=True, kind="device")
        assert node_of_plain_device(encode_value(record)) == node.encode()
        state.apply(0, offset, b"c\0a", encode_value(record))
        assert (bool(state.locations.get(b"c\0a")), len(state.pending)) == (node == "gw1", 0)


def report(node, table=(), **fields):
    return GatewayState(node, 0, 5, "boot", 0, router=RouterSeen(table_version=table), **fields)


@pytest.mark.parametrize(
    ("tables", "end", "versions"),
    [
        ([], 50, (0, 0)),
        ([(), (7, 20), (9, 10), (1, 1, 99)], 50, (9, 20)),
        ([(70, 20)], 50, (50, 20)),
        ([], MOST_PENDING_RECORDS, (50, MOST_PENDING_RECORDS)),
        ([(50, 20)], 2 * MOST_PENDING_RECORDS, (50, 2 * MOST_PENDING_RECORDS)),
        ([(50, MOST_PENDING_RECORDS)], 2 * MOST_PENDING_RECORDS, (50, MOST_PENDING_RECORDS)),
    ],
)
def test_it_is_the_newest_reported_table_unless_too_much_follows(tables, end, versions):
    reports = [report(f"gw{number}", table) for number, table in enumerate(tables)]
    assert choose_baseline("gw1", {0: 50, 1: end}, reports).versions == versions


def test_only_other_combined_gateways_are_skipped():
    reports = report("gw1"), report("gw2"), report("edge1", role=EDGE), report("c1", role=COORDINATOR)
    assert choose_baseline("gw1", {0: 1}, reports).gateways == {b"gw2"}
