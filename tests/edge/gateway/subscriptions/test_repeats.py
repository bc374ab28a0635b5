"""A SUBSCRIBE writes nothing if it repeats a confirmed subscription, and only then."""

import pytest

from edge.mqtt.events import SubscribeReceived
from edge.mqtt.packets import Subscribe, Subscription
from edge.mqtt.properties import Properties
from sluicemq.contracts.link.port import Result
from tests.edge.gateway.subscriptions.harness import FakeClient, Harness, idle


@pytest.fixture
def client():
    return FakeClient(".*")


def packet(identifiers=(), **options):
    wanted = Subscription("t", **{"qos": 1, **options})
    return SubscribeReceived(Subscribe(7, (wanted,), Properties(subscription_identifiers=identifiers)))


@pytest.mark.parametrize(
    "options",
    [
        {"qos": 2},
        {"no_local": True},
        {"retain_as_published": True},
        {"retain_handling": 1},
        {"identifiers": (3,)},
    ],
    ids=str,
)
async def test_only_a_changed_option_is_written(client, options):
    edge = Harness()
    for event in (packet(), packet(), packet(**options), packet(**options), packet()):
        edge.subscribing.subscribe(client, event)
    assert (len(client.answers), len(edge.log.records), len(edge.told)) == (5, 3, 3)


async def test_only_the_new_and_shared_filters_of_a_packet_are_written(client):
    edge = Harness()
    edge.ask(client, "t", "$share/g/t")
    await idle()
    edge.ask(client, "new", "t", "$share/g/t")
    await idle()
    assert client.answers == [[1, 1], [1, 1, 1]]
    assert [subscription.filter for subscription in edge.told[-1].subscriptions] == ["new", "$share/g/t"]
    assert edge.log.records[3:] == [("new", True), ("$share/g/t", True)]


async def test_a_repeat_is_authorized(client):
    edge = Harness()
    edge.subscribe(client, "t")
    client.allow()
    assert edge.subscribe(client, "t") == [0x87]


async def test_the_owner_learns_that_a_client_has_repeated_an_administrators_subscription(client):
    edge = Harness()
    edge.subscribing.subscribe(client, packet(), lambda _: None)
    edge.subscribe(client, "t")
    assert [event.subscriptions[0].by_administrator for event in edge.told] == [True, False]


@pytest.mark.parametrize("failing", ["record", "event"])
async def test_a_failed_write_is_repeated(client, failing, monkeypatch):
    edge = Harness()
    with monkeypatch.context() as patched:
        if failing == "record":
            patched.setattr(edge.log, "result", Result("rejected"))
        else:
            patched.setattr(edge, "send", lambda _client_id, _event, done: done(Result("rejected")))
        assert edge.subscribe(client, "t") == [0x80]
    assert edge.subscribe(client, "t") == [1]
    assert edge.log.qos("t") == [1, 1]


async def test_an_earlier_write_does_not_confirm_a_later_one(client):
    edge = Harness()
    edge.log.is_held = True
    edge.subscribing.subscribe(client, packet(qos=0))
    edge.ask(client, "t")
    edge.log.let_go(1)
    edge.ask(client, "t")
    assert (client.answers, edge.log.qos("t")) == ([[0]], [0, 1, 1])


async def test_a_repeat_waits_for_the_log_after_a_contradiction(client):
    edge = Harness()
    edge.subscribe(client, "t")
    edge.log.is_held = True
    edge.coordinator.write("c", "t", "gw2")
    await idle()
    edge.ask(client, "t")
    assert client.answers == []
    edge.log.let_go(2)
    assert client.answers == [[1]]
