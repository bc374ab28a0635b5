"""PendingRoutes against a plain model: what was added and not pruned, matched by the oracle."""

from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from coordinator.subscriptions.pending_routes import PendingRoutes
from sluicemq.contracts.publish_record import RouteHit, routes_header
from sluicemq.contracts.route_table import APP, DEVICE, NODE, NODE0, routes_of, takes
from sluicemq.contracts.subscription_record import SubscriptionRecord
from sluicemq.formats.topics import matches

FILTERS = st.sampled_from(["a/b", "a/+", "a/#", "+/b", "#", "b", "$SYS/#", "$tenant/t/$SYS/+", "+/+/c"])
TOPICS = st.sampled_from(["a/b", "a", "b", "$SYS/x", "a/b/c", "x/y/c"])
TARGETS = st.sampled_from(
    [(NODE, "gw1"), (NODE, "gw2"), (NODE0, "gw1"), (NODE0, "gw2"), (DEVICE, "gw1"), (DEVICE, "c"), (APP, "c")]
)
ADDS = st.tuples(st.just("add"), st.integers(0, 1), FILTERS, TARGETS)
ENDS = st.tuples(st.just("end"), st.sampled_from(["c", "gw1"]), FILTERS, st.none())
PRUNES = st.tuples(st.just("prune"), st.integers(0, 1), st.integers(0, 40), st.none())


@given(steps=st.lists(st.one_of(ADDS, ENDS, PRUNES), max_size=40), topic=TOPICS, qos=st.integers(0, 2))
def test_agrees_with_a_plain_model(steps: list[tuple[str, int, Any, Any]], topic: str, qos: int) -> None:
    fresh, rows = PendingRoutes(), []
    for offset, (what, partition, subject, target) in enumerate(steps):
        if what == "add":
            # Each filter is in one partition, as with subscription_partition.
            place = hash(subject) % 2
            kind, node = target
            fresh.add(place, offset, subject, node, kind)
            rows.append((place, offset, subject, node, kind))
        elif what == "end":
            client_id = str(partition)
            fresh.end(client_id, subject)
            own = [(subject, client_id, DEVICE), (subject, client_id, APP)]
            rows = [row for row in rows if row[2:] not in own]
        else:
            fresh.prune(partition, subject)
            rows = [row for row in rows if row[0] != partition or row[1] >= subject]
        if what != "prune":
            fresh.snapshot()
        assert (fresh.system_version is None) == any(
            matches(row[2], system) for row in rows for system in ("$SYS/x", "$tenant/t/$SYS/x")
        )
        before = fresh.header(topic, qos)  # Cached matches must not outlive the next step.
        assert before == (routes_header(now) if (now := fresh.match(topic, qos)) else None)
    hits = {RouteHit(filter, node, kind) for _, _, filter, node, kind in rows}
    taken = {hit for hit in hits if matches(hit.filter, topic) and takes(hit.kind, qos)}
    found = fresh.match(topic, qos)
    assert len(found) == len(set(found))
    # A gateway's route for all messages of a filter makes its QoS 0 route redundant.
    assert set(found) == {
        hit for hit in taken if hit.kind != NODE0 or RouteHit(hit.filter, hit.node, NODE) not in hits
    }
    assert len(fresh) == len(hits)


def test_both_routes_of_a_persistent_client_are_pruned_together() -> None:
    fresh = PendingRoutes()
    for kind, target in routes_of(SubscriptionRecord("c", "a/+", "gw1", 1, kind="device")):
        fresh.add(0, 3, "a/+", target, kind)
    assert fresh.match("a/b", 0) == [RouteHit("a/+", "gw1", NODE0)]
    assert fresh.match("a/b", 2) == [RouteHit("a/+", "c", DEVICE)]
    both = [RouteHit("a/+", "gw1", NODE0), RouteHit("a/+", "c", DEVICE)]
    assert fresh.header("a/b", 2) != fresh.header("a/b", 2, is_retained=True) == routes_header(both)
    fresh.prune(0, 3)
    assert len(fresh) == 2
    fresh.prune(0, 4)
    assert len(fresh) == 0


def test_pruning_everything_leaves_nothing_behind() -> None:
    fresh = PendingRoutes()
    for offset in range(100):
        fresh.add(0, offset, f"a/{offset % 7}/+", "gw1")
    fresh.prune(0, 100)
    assert (len(fresh), fresh.prunable(0, 100), fresh.match("a/1/x", 1)) == (0, 0, [])
    assert fresh.__dict__ == PendingRoutes().__dict__ | {"_by_age": fresh.__dict__["_by_age"]}


def test_a_renewed_route_outlives_its_older_record() -> None:
    fresh = PendingRoutes()
    fresh.add(0, 1, "a", "gw1")
    fresh.add(0, 5, "a", "gw1")
    fresh.prune(0, 5)
    assert fresh.match("a", 1) == [RouteHit("a", "gw1")]
