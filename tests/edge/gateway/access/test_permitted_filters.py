"""Unauthorized filters are rejected, or removed completely when the rules change."""

from typing import cast

import pytest

from contracts.session_event import Granted, Subscribed, Subscription, Unsubscribed
from edge.gateway.connections.connection import Connection
from edge.mqtt import packets
from edge.mqtt.events import SubscribeReceived
from tests.edge.gateway.subscriptions.harness import FakeClient, Harness


def resume(harness: Harness, client: FakeClient, kept: tuple[Subscription, ...]) -> None:
    granted = Granted("c", "handle", session_present=True, expiry=60, subscriptions=kept)
    harness.subscribing.resume(cast(Connection, client), granted, lambda: None)


@pytest.mark.parametrize("form", ["{}", "$share/g/{}", "$queue/{}"])
async def test_each_filter_is_allowed_or_rejected_alone(form: str) -> None:
    harness, client = Harness(), FakeClient("a/.*", "nobody")
    asked = [form.format(filter) for filter in ("a/+", "b", "#", "a/#")]
    assert harness.subscribe(client, *asked, "nobody") == [1, 0x87, 0x87, 1, 0x87]
    assert set(harness.local.filters(cast(Connection, client))) == {asked[0], asked[3]}
    assert [filter for filter, _ in harness.log.records] == [asked[0], asked[3]]
    [made] = harness.told
    assert isinstance(made, Subscribed)
    assert [subscription.filter for subscription in made.subscriptions] == [asked[0], asked[3]]


async def test_revoked_filters_are_unsubscribed() -> None:
    harness, client = Harness(), FakeClient(".*")
    harness.subscribe(client, "a", "b", "$share/g/b")
    harness.log.records.clear()
    harness.told.clear()
    client.allow("a")
    harness.subscribing.drop_unauthorized(cast(Connection, client))
    assert harness.local.filters(cast(Connection, client)) == ["a"]
    assert sorted(harness.log.records) == [("$share/g/b", False), ("b", False)]
    assert [type(event) for event in harness.told] == [Unsubscribed]
    assert client.answers == []


async def test_a_resumed_session_keeps_only_permitted_filters() -> None:
    harness, client = Harness(), FakeClient("a")
    kept = tuple(Subscription(filter, 1) for filter in ("a", "b"))
    resume(harness, client, kept)
    assert harness.local.filters(cast(Connection, client)) == ["a"]
    assert harness.log.records == [("b", False)]


async def test_an_administrator_is_not_bound_by_the_clients_rules() -> None:
    """The rules do not revoke such a subscription until the client subscribes to it itself."""
    harness, client = Harness(), FakeClient("a")
    connection = cast(Connection, client)
    told: list[list[int]] = []
    wanted = (packets.Subscription("b", 1), packets.Subscription("nobody", 2))
    harness.subscribing.subscribe(connection, SubscribeReceived(packets.Subscribe(0, wanted)), told.append)
    assert told == [[1, 2]]
    harness.subscribing.drop_unauthorized(connection)
    assert sorted(harness.local.filters(connection)) == ["b", "nobody"]
    [made] = harness.told
    assert isinstance(made, Subscribed)
    assert all(subscription.by_administrator for subscription in made.subscriptions)
    kept = made.subscriptions
    other, back = Harness(), FakeClient("a")
    resume(other, back, kept)
    assert sorted(other.local.filters(cast(Connection, back))) == ["b", "nobody"]
    assert harness.subscribe(client, "b") == [0x87]
    client.allow("b")
    assert harness.subscribe(client, "b") == [1]
    client.allow("a")
    harness.subscribing.drop_unauthorized(connection)
    assert harness.local.filters(connection) == ["nobody"]
