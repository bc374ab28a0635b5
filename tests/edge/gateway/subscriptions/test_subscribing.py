"""When a client's records are in the subscription log, and what waits for that."""

from __future__ import annotations

from typing import Any, cast

import pytest

from contracts.session_event import Granted, Subscription
from edge.gateway.connections.connection import Connection
from tests.edge.gateway.subscriptions.harness import House, PlayedClient

KEPT = (Subscription("a/b", 0), Subscription("a/#", 2))


def resume(house: House, client: PlayedClient, **fields: Any) -> list[str]:
    """Resume a session; the returned list fills when its subscriptions are rerouted."""
    done: list[str] = []
    granted = Granted("c", "handle", session_present=True, expiry=60, subscriptions=KEPT, **fields)
    house.subscribing.resume(cast(Connection, client), granted, lambda: done.append("resumed"))
    return done


def leave(house: House, client: PlayedClient, *, is_kept: bool) -> list[str]:
    """End a connection; the returned list fills when the owner may be notified."""
    done: list[str] = []
    house.subscribing.leave(cast(Connection, client), is_kept, lambda: done.append("left"))
    return done


@pytest.mark.parametrize(
    ("moved", "is_persistent"), [(True, True), (False, False)], ids=["moved", "ends with the connection"]
)
async def test_a_resume_waits_until_its_subscriptions_are_logged(moved: bool, is_persistent: bool) -> None:
    """Otherwise a QoS 0 message published right after CONNACK would go to the previous gateway."""
    house, client = House(), PlayedClient(".*", is_persistent=is_persistent)
    house.log.is_held = True
    done = resume(house, client, moved=moved)
    assert house.log.records == [("a/b", True), ("a/#", True)]
    assert sorted(house.local.filters(cast(Connection, client))) == ["a/#", "a/b"], "served from the start"
    house.log.let_go(1)
    assert done == []
    house.log.let_go(1)
    assert done == ["resumed"]


async def test_a_resume_on_the_same_node_does_not_wait() -> None:
    house = House()
    house.log.is_held = True
    assert resume(house, PlayedClient(".*")) == ["resumed"]
    assert house.log.records == []


async def test_a_resume_removes_revoked_subscriptions() -> None:
    house, client = House(), PlayedClient("a/b")
    house.log.is_held = True
    done = resume(house, client)
    assert house.log.records == [("a/#", False)]
    assert done == []
    house.log.let_go(1)
    assert done == ["resumed"]


@pytest.mark.parametrize("is_kept", [True, False])
async def test_a_connections_end_waits_for_its_pending_records(is_kept: bool) -> None:
    """A record still in flight could overwrite that of the client's next gateway."""
    house, client = House(), PlayedClient(".*")
    house.log.is_held = True
    resume(house, client, moved=True)
    done = leave(house, client, is_kept=is_kept)
    tombstones = [] if is_kept else [("a/b", False), ("a/#", False)]
    assert sorted(house.log.records[2:]) == sorted(tombstones)
    for _ in range(1 + len(tombstones)):
        house.log.let_go(1)
        assert done == []
    house.log.let_go(1)
    assert done == ["left"]


async def test_a_connections_end_waits_for_a_pending_subscribe() -> None:
    house, client = House(), PlayedClient(".*")
    house.log.is_held = True
    house.ask(client, "a")
    done = leave(house, client, is_kept=True)
    assert done == []
    house.log.let_go(1)
    assert done == ["left"]


async def test_a_connections_end_waits_for_a_pending_unsubscribe() -> None:
    house, client = House(), PlayedClient(".*")
    house.subscribe(client, "a")
    house.log.is_held = True
    client.allow()
    house.subscribing.drop_unauthorized(cast(Connection, client))
    assert house.local.filters(cast(Connection, client)) == []
    done = leave(house, client, is_kept=True)
    assert done == []
    house.log.let_go(1)
    assert done == ["left"]
