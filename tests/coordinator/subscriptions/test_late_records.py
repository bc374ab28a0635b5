"""Records that a lost node or a former owner writes after the client has subscribed elsewhere."""

import pytest

from coordinator.subscriptions.state import SubscriptionState
from sluicemq.contracts.link.subscriptions import checksum_of
from sluicemq.contracts.route_table import routes_of
from sluicemq.contracts.session_event import Subscription
from sluicemq.contracts.session_subscriptions import record_of
from sluicemq.contracts.subscription_record import Stamp, encode_key, encode_value
from sluicemq.telemetry.counters import Counters

OLDER, REPEATED, NEWER = Stamp(10_000, 9), Stamp(16_000, 6), Stamp(16_000, 7)


def value_of(filter, node, kind, qos=1):
    return encode_value(record_of("c", node, Subscription(filter, qos), kind))


def routes(state):
    state.pending.check()
    return {(hit.kind, hit.node) for qos in (0, 1) for hit in state.pending.match("t", qos)}


@pytest.mark.parametrize("filter", ["t", "$share/g/t", "$exclusive/t"])
@pytest.mark.parametrize("kind", ["node", "device", "app"])
@pytest.mark.parametrize("qos", [0, 1])
@pytest.mark.parametrize("is_tombstone", [False, True])
@pytest.mark.parametrize("stamp", [OLDER, REPEATED])
def test_the_newer_subscription_lasts_until_it_is_written_again(filter, kind, qos, is_tombstone, stamp):
    state, key, value = (
        SubscriptionState(Counters()),
        encode_key("c", filter),
        value_of(filter, "new", kind, qos),
    )
    state.apply(0, 0, key, value, NEWER)
    before = state.groups.members(filter), state.claims.holder(filter)
    late = None if is_tombstone else value_of(filter, "old", "node")
    assert [state.apply(0, offset, key, late, stamp) for offset in (1, 2)] == ["new", None]
    state.pending.prune(0, 3)
    assert routes(state) == set(routes_of(record_of("c", "new", Subscription(filter, qos), kind)))
    assert (state.groups.members(filter), state.claims.holder(filter)) == before
    assert not state.locations.has(key, "new", checksum_of(value))

    state.apply(0, 3, key, value, NEWER)
    state.pending.prune(0, 4)
    assert (routes(state), state.overwritten) == (set(), {})


@pytest.mark.parametrize(
    "stamp", [Stamp(), Stamp(0, 1), Stamp(15_500), Stamp(16_000), NEWER, Stamp(16_001, 1)]
)
def test_any_other_record_applies(stamp):
    state, key = SubscriptionState(Counters()), encode_key("c", "t")
    state.apply(0, 0, key, value_of("t", "new", "device"), NEWER)
    state.apply(0, 1, key, None, stamp)
    assert (state.locations.get(key), routes(state)) == (None, {("node0", "new")})


def test_held_routes_give_way_if_they_alone_fill_a_record():
    state, key = SubscriptionState(Counters()), encode_key("c", "t")
    state.apply(0, 0, key, value_of("t", "new", "device"), NEWER)
    state.apply(0, 1, key, None, OLDER)
    state.pending.prune(0, 2)
    assert not any(state.pending.older_half([("t", 1, False)]))
    state.pending.drop_held()
    assert not routes(state)
    state.apply(0, 2, key, value_of("t", "new", "device"), NEWER)
    assert routes(state) == {("node0", "new"), ("device", "c")}
