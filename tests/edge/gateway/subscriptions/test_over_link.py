"""An edge that does not read the subscription log: contradictions, leftovers, fencing and floors."""

import pytest

from edge.mqtt.packets import Subscription
from sluicemq.contracts.link.port import FENCED, Result
from sluicemq.contracts.link.publishing import GetPublishEnds
from sluicemq.contracts.link.subscriptions import RemoveLeftovers, SubscriptionsContradicted
from tests.edge.gateway.subscriptions.harness import FakeClient, Harness, idle

MANY = [f"f/{number}" for number in range(2_500)]


@pytest.fixture
def client():
    return FakeClient(".*")


@pytest.mark.parametrize(("node", "online"), [(None, True), ("gw2", True), ("gw1", False)])
async def test_a_contradicted_subscription_is_rewritten(client, node, online):
    edge = Harness()
    edge.subscribe(client, "t")
    edge.coordinator.write("c", "t", node, online=online)
    await idle()
    assert edge.log.qos("t") == [1, 1]


async def test_a_node_that_has_stalled_rewrites_nothing(client):
    edge = Harness()
    edge.subscribe(client, "t")
    edge.watchdog.check = lambda: setattr(client, "is_fenced", True)
    edge.coordinator.write("c", "t", "gw2")
    await idle()
    assert edge.log.qos("t") == [1]


async def test_foreign_subscriptions_cause_no_events():
    edge, events = Harness(), []
    edge.log.listen(SubscriptionsContradicted, events.append)
    for node in ("gw2", "gw3", None):
        edge.coordinator.write("other", "t", node)
    await idle()
    assert events == []


async def test_contradictions_during_a_coordinator_change_are_found(client):
    edge = Harness()
    edge.ask(client, *MANY)
    await idle()
    edge.log.records.clear()
    edge.coordinator.services.close("gw1")
    for filter in MANY[::50]:
        edge.coordinator.write("c", filter, None)
    await edge.change_coordinator()
    assert sorted(edge.log.records) == sorted((filter, True) for filter in MANY[::50])


async def test_leftovers_are_removed_without_sending_them_to_the_edge():
    edge, events = Harness(), []
    edge.log.listen(SubscriptionsContradicted, events.append)
    for client_id in MANY:
        edge.coordinator.write(client_id, "t", "gw1")
    await edge.subscribing.remove_leftovers()
    assert not any(edge.coordinator.state.locations.get(f"{filter}\0t".encode()) for filter in MANY)
    assert events == []


async def test_a_former_coordinator_removes_no_leftovers():
    edge = Harness()
    edge.coordinator.is_behind = True
    edge.log.ask(RemoveLeftovers(), pytest.fail)
    edge.coordinator.services.close("gw1")
    edge.coordinator.write("new", "t", "gw1")
    await edge.coordinator.catch_up()
    assert edge.coordinator.state.locations.get(b"new\0t")


@pytest.mark.parametrize("send", [Harness.ask, Harness.unsubscribe])
@pytest.mark.parametrize(("result", "answers"), [(FENCED, []), (Result("too large"), [[0x80]])])
async def test_a_rejected_change_is_answered_unless_fenced(client, send, result, answers):
    edge, left = Harness(), []
    edge.subscribing.auto_subscribe(client, [Subscription("t", 0)])
    edge.log.result = result
    send(edge, client, "t")
    edge.subscribing.leave(client, False, lambda: left.append(True))
    await idle()
    assert (client.answers, left) == (answers, [True])


async def test_a_remote_edge_gets_floors_first_and_once_for_all_filters(client):
    edge = Harness(is_remote=True)
    edge.coordinator.is_behind, edge.coordinator.ends = True, (6, 0, 3)
    edge.ask(client, *MANY)
    edge.ask(client, "t")
    await idle()
    assert (len(edge.coordinator.waiting), edge.log.records) == (1, [])
    edge.coordinator.waiting.pop()()
    await idle()
    assert client.answers == [[1] * len(MANY), [1]]
    assert edge.local.holders("t")[client].floors == (5, -1, 2)


@pytest.mark.parametrize("has_published", [False, True])
async def test_a_filter_that_the_edge_holds_is_served_at_once_unless_the_client_has_published(
    client, has_published
):
    edge, later = Harness(is_remote=True), FakeClient(".*")
    edge.ask(client, "t")
    await idle()
    edge.coordinator.is_behind, later.has_published = True, has_published
    edge.ask(later, "t")
    await idle()
    assert edge.local.holds(later, "t") is not has_published


async def test_a_later_subscribe_does_not_use_an_earlier_query(client):
    edge, later = Harness(is_remote=True), FakeClient(".*")
    edge.coordinator.is_behind = True
    for connection in (client, later):
        edge.ask(connection, "t")
        await idle()
    edge.coordinator.waiting.pop(0)()
    await idle()
    assert (client.answers, later.answers) == ([[1]], [])
    await edge.change_coordinator()
    assert later.answers == [[1]]


async def test_automatic_held_and_shared_filters_need_no_floors(client):
    edge = Harness(is_remote=True)
    edge.coordinator.services.on_query(GetPublishEnds, lambda *_: None)  # never answered
    edge.subscribing.auto_subscribe(client, [Subscription("t")])
    edge.ask(client, "t", "$share/g/t")
    await idle()
    assert client.answers == [[1, 1]]


async def test_a_restarted_gateway_excludes_old_messages_before_the_router_answers(client):
    edge = Harness()
    edge.coordinator.ends = (6, 3)
    await edge.subscribing.remove_leftovers()
    edge.subscribe(client, "t")
    assert edge.local.holders("t")[client].floors == (5, 2)
