"""Exclusive claims over the link: what is written, and what is undone."""

import pytest

from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.contracts.link.port import FENCED, Result
from sluicemq.contracts.session_event import Granted, Subscribed, Subscription, Unsubscribed
from sluicemq.contracts.session_subscriptions import ended_together
from sluicemq.contracts.subscription_record import CLAIMED, HELD
from tests.edge.gateway.subscriptions.harness import FakeClient, Harness, idle

FILTER = "$exclusive/a"


@pytest.fixture
async def edge():
    return Harness(exclusive=True)


@pytest.fixture
def client():
    return FakeClient(".*", is_persistent=False)


async def claim(edge, client):
    """Subscribe, and stop when the claim is durable but not decided."""
    edge.coordinator.is_behind = True
    edge.ask(client, FILTER, FILTER)
    await idle()


async def test_the_winner_marks_its_claim_as_held(edge, client):
    await claim(edge, client)
    assert [type(event) for event in edge.told] == [Subscribed]
    assert (edge.log.qos(FILTER), client.answers) == ([CLAIMED], [])
    await edge.coordinator.catch_up()
    assert sorted(edge.local.filters(client)) == [FILTER, "a"]
    await claim(edge, client)
    assert (edge.log.qos(FILTER), client.answers) == ([CLAIMED, HELD], [[1, 1]] * 2)


@pytest.mark.parametrize("cause", ["taken", "closed", "rejected"])
async def test_a_failed_claim_leaves_nothing(edge, client, cause):
    if cause == "taken":
        edge.coordinator.write("other", FILTER, "gw2")
    edge.log.result = Result("too large" if cause == "rejected" else None)
    await claim(edge, client)
    if cause == "closed":
        client.core.state = State.CLOSED
    await edge.coordinator.catch_up()
    assert client.answers == [[ReasonCode.QUOTA_EXCEEDED] * 2]
    assert edge.log.records == [(FILTER, True), (FILTER, False)]
    assert [type(event) for event in edge.told] == [Subscribed, Unsubscribed]
    assert edge.coordinator.state.claims.holder(FILTER) == ("other" if cause == "taken" else None)


async def test_a_claim_is_repeated_if_the_holder_has_just_left(edge, client):
    edge.coordinator.write("other", FILTER, "gw2")
    await claim(edge, client)
    edge.coordinator.write("other", FILTER, None)
    await edge.coordinator.catch_up()
    assert (edge.log.qos(FILTER), client.answers) == ([CLAIMED, CLAIMED, HELD], [[1, 1]])


async def test_a_new_coordinator_decides_an_open_claim(edge, client):
    await claim(edge, client)
    await edge.change_coordinator()
    assert client.answers == [[1, 1]]


async def test_a_fenced_claim_is_not_answered(edge, client):
    edge.log.result = FENCED
    await claim(edge, client)
    assert (client.answers, len(edge.local)) == ([], 0)


@pytest.mark.parametrize("is_lost", [False, True])
async def test_a_resumed_session_claims_again(edge, client, is_lost):
    edge.coordinator.write("other" if is_lost else "c", FILTER, "gw2", HELD)
    edge.subscribing.resume(client, Granted("c", "handle", True, 60, (Subscription(FILTER, HELD),)), list)
    await idle()
    assert edge.log.qos(FILTER) == [CLAIMED, None if is_lost else HELD]
    assert client.reason == (ReasonCode.QUOTA_EXCEEDED if is_lost else None)


@pytest.mark.parametrize("is_lost", [False, True])
async def test_a_subscribe_during_a_renewal_gets_its_outcome(edge, client, is_lost):
    edge.coordinator.write("other" if is_lost else "c", FILTER, "gw2", HELD)
    edge.coordinator.is_behind = True
    edge.subscribing.resume(client, Granted("c", "handle", True, 60, (Subscription(FILTER, HELD),)), list)
    await claim(edge, client)
    assert client.answers == []
    await edge.coordinator.catch_up()
    await idle()
    is_granted = any(code < ReasonCode.UNSPECIFIED_ERROR for answer in client.answers for code in answer)
    assert is_granted != is_lost


async def test_an_unsubscribe_during_a_renewal_frees_the_filter(edge, client):
    edge.coordinator.is_behind = True
    edge.subscribing.resume(client, Granted("c", "handle", True, 60, (Subscription(FILTER, HELD),)), list)
    await idle()
    edge.unsubscribe(client, FILTER)
    await edge.coordinator.catch_up()
    assert (edge.log.qos(FILTER), client.reason) == ([CLAIMED, None], None)


async def test_nothing_is_claimed_while_disabled(client):
    edge = Harness()
    await claim(edge, client)
    assert client.answers == [[ReasonCode.TOPIC_FILTER_INVALID] * 2]
    assert edge.log.records == edge.told == []


def test_exclusive_and_plain_filters_are_unsubscribed_together():
    for filter in ("a", FILTER):
        assert ended_together(filter, ["a", FILTER]) == ("a", FILTER)
    assert ended_together("a", ["a"]) == ("a",)
    assert ended_together(FILTER, ["a"]) == (FILTER,)


@pytest.mark.parametrize("is_integration", [False, True])
async def test_only_integrations_hold_elections_while_the_setting_is_off(client, is_integration):
    edge, election = Harness(), "$exclusive/$integrations/a/active"
    client.handle.is_integration = is_integration
    edge.ask(client, election, FILTER)
    await idle()
    invalid = ReasonCode.TOPIC_FILTER_INVALID
    assert client.answers == [[1 if is_integration else invalid, invalid]]


async def test_a_standby_writes_nothing_while_it_waits(edge, client):
    client.handle.is_integration = True
    edge.coordinator.write("other", election := "$exclusive/$integrations/a/active", "gw2")
    edge.ask(client, election)
    await idle()
    assert (client.answers, edge.log.records, edge.told) == ([[ReasonCode.QUOTA_EXCEEDED]], [], [])
