"""When a client's records are in the subscription log, and what waits for that."""

from __future__ import annotations

from typing import Any, cast

import pytest

from contracts.session_event import Granted, Subscription
from edge.gateway.connections.connection import Connection
from tests.edge.gateway.subscriptions.harness import FakeClient, Harness

KEPT = (Subscription("a/b", 0), Subscription("a/#", 2))


def resume(harness: Harness, client: FakeClient, **fields: Any) -> list[str]:
    """Resume a session; the returned list fills when its subscriptions are rerouted."""
    done: list[str] = []
    granted = Granted("c", "handle", session_present=True, expiry=60, subscriptions=KEPT, **fields)
    harness.subscribing.resume(cast(Connection, client), granted, lambda: done.append("resumed"))
    return done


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


async def test_a_resume_on_the_same_node_does_not_wait() -> None:
    harness = Harness()
    harness.log.is_held = True
    assert resume(harness, FakeClient(".*")) == ["resumed"]
    assert harness.log.records == []


async def test_a_resume_removes_revoked_subscriptions() -> None:
    harness, client = Harness(), FakeClient("a/b")
    harness.log.is_held = True
    done = resume(harness, client)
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
