"""When a client's records are in the subscription log, and what waits for that."""

from dataclasses import replace
from typing import Any, cast

import pytest

from edge.gateway.connections.connection import Connection
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.link.subscriptions import CheckSubscriptions
from sluicemq.contracts.session_event import Granted, Subscription
from tests.edge.gateway.subscriptions.harness import FakeClient, Harness, idle
from tests.live.peers import eventually

KEPT = (Subscription("a/b", 0), Subscription("a/#", 2))


def resume(harness: Harness, client: FakeClient, **fields: Any) -> list[str]:
    """Resume a session; the returned list fills when its subscriptions are rerouted."""
    done: list[str] = []
    granted = Granted("c", "handle", session_present=True, expiry=60, subscriptions=KEPT, **fields)
    harness.subscribing.resume(cast(Connection, client), granted, lambda: done.append("resumed"))
    return done


def logged(**settings: Any) -> Harness:
    """A node whose log has `KEPT`."""
    harness = Harness(**settings)
    for subscription in KEPT:
        harness.coordinator.write("c", subscription.filter, "gw1", subscription.qos, kind="device")
    return harness


def leave(harness: Harness, client: FakeClient, *, is_persistent: bool) -> list[str]:
    """End a connection; the returned list fills when the owner may be notified."""
    done: list[str] = []
    harness.subscribing.leave(cast(Connection, client), is_persistent, lambda: done.append("left"))
    return done


@pytest.mark.parametrize(
    ("moved", "is_persistent"), [(True, True), (False, False)], ids=["moved", "ends with the connection"]
)
async def test_a_resume_waits_until_its_subscriptions_are_logged(moved: bool, is_persistent: bool) -> None:
    """Otherwise a QoS 0 message published right after CONNACK would go to the previous gateway."""
    harness, client = Harness(), FakeClient(".*", is_persistent=is_persistent)
    harness.log.is_held = True
    done = resume(harness, client, moved=moved)
    assert harness.log.records == [("a/b", True), ("a/#", True)]
    assert sorted(harness.local.filters(cast(Connection, client))) == ["a/#", "a/b"], "served from the start"
    harness.log.let_go(1)
    assert done == []
    harness.log.let_go(1)
    assert done == ["resumed"]


async def test_a_resume_on_the_same_node_waits_only_for_the_barrier() -> None:
    harness = logged()
    harness.log.is_held = harness.coordinator.is_behind = True
    done = resume(harness, FakeClient(".*"))
    await idle()
    assert done == []
    await harness.coordinator.catch_up()
    assert (done, harness.log.records) == (["resumed"], [])


@pytest.mark.parametrize("node", ["gw1", "gw2"])
async def test_a_move_counts_although_its_first_connection_was_given_up(node):
    """That connection's grant has made this the session's node, so the next grant does not say `moved`."""
    harness, client = logged(), FakeClient(".*")
    harness.coordinator.write("c", "a/b", node, 0, kind="device")
    harness.coordinator.ends = (7,)
    done = resume(harness, client)
    await eventually(lambda: done, "the session has resumed")
    assert (client.move and client.move.floors) == ((6,) if node == "gw2" else None)


async def test_a_resume_without_subscriptions_does_not_wait() -> None:
    harness, done = Harness(), []
    harness.subscribing.resume(FakeClient(), Granted("c", "handle", True, 60), lambda: done.append(True))
    await idle()
    assert (done, harness.log.unanswered, harness.coordinator.waiting) == ([True], [], [])


@pytest.mark.parametrize(
    "fields", [{"node": None}, {"node": "gw2"}, {"qos": 1}, {"kind": "node"}, {"subscription_id": 7}], ids=str
)
async def test_a_resume_rewrites_what_differs_at_the_end_of_the_log(fields: dict[str, Any]) -> None:
    harness = logged()
    harness.log.is_held = harness.coordinator.is_behind = True
    done = resume(harness, FakeClient(".*"))
    await idle()
    harness.coordinator.write("c", "a/b", **{"node": "gw1", "kind": "device", **fields})
    await harness.coordinator.catch_up()
    assert (done, harness.log.records) == ([], [("a/b", True)])
    harness.log.let_go(1)
    assert done == ["resumed"]


async def test_resumes_of_one_loop_iteration_share_their_queries() -> None:
    harness, clients = logged(), [FakeClient(".*") for _ in range(200)]
    harness.coordinator.is_behind = True
    for number, client in enumerate(clients[1:]):
        client.client_id = f"c{number}"
    done = [resume(harness, client) for client in clients]
    await idle()
    assert [len(query.keys) for query, _ in harness.log.unanswered] == [250, 150]
    await harness.coordinator.catch_up()
    assert (done, len(harness.log.records)) == ([["resumed"]] * 200, 398)


async def test_a_connection_that_ends_during_the_comparison_writes_nothing() -> None:
    """The record could follow that of the client's next gateway."""
    harness, client = Harness(), FakeClient(".*")
    harness.coordinator.is_behind = True
    resume(harness, client)
    await idle()
    assert leave(harness, client, is_persistent=True) == ["left"]
    await harness.coordinator.catch_up()
    assert harness.log.records == []


async def test_a_malformed_comparison_does_not_reach_the_barrier() -> None:
    harness = Harness()
    harness.coordinator.is_behind = True
    with pytest.raises(ValueError, match="zip"):
        harness.log.ask(CheckSubscriptions([b"c\0a", b"c\0b"], (1,)), pytest.fail)
    assert harness.coordinator.waiting == []


async def test_a_subscribe_repairs_a_failed_rewrite() -> None:
    harness, client = Harness(), FakeClient(".*")
    harness.log.result = Result("rejected")
    granted = Granted("c", "handle", True, 60, (Subscription("t", 1),), moved=True)
    harness.subscribing.resume(client, granted, lambda: None)
    harness.log.result = Result()
    assert harness.subscribe(client, "t") == harness.subscribe(client, "t") == [1]
    assert harness.log.qos("t") == [1, 1]


async def test_a_resume_removes_revoked_subscriptions() -> None:
    harness, client = logged(), FakeClient("a/b")
    harness.log.is_held = True
    done = resume(harness, client)
    await idle()
    assert harness.log.records == [("a/#", False)]
    assert done == []
    harness.log.let_go(1)
    assert done == ["resumed"]


@pytest.mark.parametrize("is_persistent", [True, False])
async def test_a_connections_end_waits_for_its_pending_records(is_persistent: bool) -> None:
    """A record still in flight could overwrite that of the client's next gateway."""
    harness, client = Harness(), FakeClient(".*")
    harness.log.is_held = True
    resume(harness, client, moved=True)
    done = leave(harness, client, is_persistent=is_persistent)
    tombstones = [] if is_persistent else [("a/b", False), ("a/#", False)]
    assert sorted(harness.log.records[2:]) == sorted(tombstones)
    for _ in range(1 + len(tombstones)):
        harness.log.let_go(1)
        assert done == []
    harness.log.let_go(1)
    assert done == ["left"]


async def test_a_connections_end_waits_for_a_pending_subscribe() -> None:
    harness, client = Harness(), FakeClient(".*")
    harness.log.is_held = True
    harness.ask(client, "a")
    done = leave(harness, client, is_persistent=True)
    assert done == []
    harness.log.let_go(1)
    assert done == ["left"]


async def test_a_connections_end_waits_for_a_pending_unsubscribe() -> None:
    harness, client = Harness(), FakeClient(".*")
    harness.subscribe(client, "a")
    harness.log.is_held = True
    client.allow()
    harness.subscribing.drop_unauthorized(cast(Connection, client))
    assert harness.local.filters(cast(Connection, client)) == []
    done = leave(harness, client, is_persistent=True)
    assert done == []
    harness.log.let_go(1)
    assert done == ["left"]


@pytest.mark.parametrize("in_flight", [0, 1])
async def test_the_session_remembers_an_ended_qos_2_subscription_with_open_exchanges(in_flight):
    """After an overflow, only a client that is known to have used QoS 2 gets PUBRELs."""
    harness, client = Harness(), FakeClient("a")
    harness.subscribe(client, "a")
    harness.local.add(client, "a", replace(harness.local.holders("a")[client], qos=2))
    client.is_persistent, client.core.in_flight = True, in_flight
    harness.unsubscribe(client, "a")
    await idle()
    stored = [event.history for event in harness.told if getattr(event, "history", None)]
    assert {subscription.qos for history in stored for subscription in history.changes[0].before} == (
        {2} if in_flight else set()
    )
