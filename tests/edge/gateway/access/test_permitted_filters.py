"""Unauthorized filters are rejected, or removed completely when the rules change."""

from typing import cast

import pytest

from edge.gateway.connections.connection import Connection
from edge.mqtt import packets
from edge.mqtt.events import SubscribeReceived
from sluicemq.contracts.session_event import Granted, Subscribed, Subscription, Unsubscribed
from tests.edge.gateway.subscriptions.harness import FakeClient, Harness, idle


def resume(harness: Harness, client: FakeClient, kept: tuple[Subscription, ...]) -> None:
    granted = Granted("c", "handle", session_present=True, expiry=60, subscriptions=kept)
    harness.subscribing.resume(cast(Connection, client), granted, lambda: None)


@pytest.mark.parametrize("form", ["{}", "$share/g/{}", "$queue/{}"])
async def test_each_filter_is_allowed_or_rejected_alone(form: str) -> None:
    harness, client = Harness(), FakeClient("a/.*", "nobody")
    asked = [form.format(filter) for filter in ("a/+", "b", "#", "a/#")]
    harness.ask(client, *asked, "nobody")
    await idle()
    assert client.answers == [[1, 0x87, 0x87, 1, 0x87]]
    assert set(harness.local.filters(cast(Connection, client))) == {asked[0], asked[3]}
    claims = [asked[0], asked[3]] if form.startswith("$share/") else []
    assert [filter for filter, _ in harness.log.records] == [*claims, asked[0], asked[3]]
    [made] = harness.told
    assert isinstance(made, Subscribed)
    assert [subscription.filter for subscription in made.subscriptions] == [asked[0], asked[3]]


async def test_revoked_filters_are_unsubscribed() -> None:
    harness, client = Harness(), FakeClient(".*")
    harness.ask(client, "a", "b", "$share/g/b")
    await idle()
    assert client.answers.pop() == [1, 1, 1]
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


async def test_an_administrator_is_bound_by_the_clients_rules_but_not_by_denied_filters() -> None:
    harness, client = Harness(), FakeClient("a", "nobody")
    told: list[list[int]] = []
    wanted = (packets.Subscription("b", 1), packets.Subscription("nobody", 2))
    event = SubscribeReceived(packets.Subscribe(0, wanted))
    harness.subscribing.subscribe(cast(Connection, client), event, told.append)
    assert told == [[0x87, 2]]


async def test_what_an_administrator_gave_an_offline_client_is_checked_when_it_returns() -> None:
    harness, client = Harness(), FakeClient("a")
    resume(harness, client, tuple(Subscription(filter, 1, by_administrator=True) for filter in "ab"))
    assert harness.local.filters(cast(Connection, client)) == ["a"]
    assert [(refusal.name, refusal.reason) for refusal in harness.context.counters.refusals.of("c")] == [
        ("b", "not_authorized")
    ]
