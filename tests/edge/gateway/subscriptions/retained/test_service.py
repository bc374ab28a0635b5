"""A SUBSCRIBE from the barrier to its copies."""

import pytest

from edge.gateway.matching.last_sent import LastSent
from edge.gateway.subscriptions.retained import catch_up, successors
from sluicemq.contracts.persisted_record import decode
from tests.coordinator.retained.fakes import settle
from tests.edge.gateway.matching.test_last_sent import held, live
from tests.edge.gateway.subscriptions.retained.harness import SUBSCRIBED_AT, Setting

FAILED = 0x80
UNROUTED, ROUTED = (SUBSCRIBED_AT,), (SUBSCRIBED_AT + 1,)


@pytest.fixture
async def here():
    return Setting()


async def test_the_suback_waits_for_the_barrier(here):
    here.durable(here.subscribe("t"))
    await settle()
    assert here.acknowledged == []
    here.retain("t", 5)
    await here.run()
    assert (here.acknowledged, here.client.taken()) == (["it"], [5])


async def test_the_barrier_overlaps_with_the_subscription_write(here):
    pending = here.subscribe("t")
    await here.run()
    here.retain("t", 5)
    assert here.acknowledged == []
    here.durable(pending)
    await settle()
    assert (here.acknowledged, here.client.taken()) == (["it"], [5])


async def test_subacks_are_in_packet_order(here):
    here.retain("a", 1)
    here.retain("b", 2)
    first, none, last = here.subscribe("a"), here.subscribe("c", handling=2), here.subscribe("b")
    here.durable(none, "none")
    here.durable(last, "last")
    await here.run()
    assert here.acknowledged == []
    here.durable(first, "first")
    await here.run()
    assert (here.acknowledged, here.client.taken()) == (["first", "none", "last"], [1, 2])
    assert not here.delivery._reading


async def test_retain_handling(here):
    here.retain("t", 5)
    here.order.reached(0, 6)
    assert await here.subscribed("t") == [5]
    assert await here.subscribed("t") == [5]
    assert await here.subscribed("t", handling=1) == []
    assert await here.subscribed("t", handling=2) == []
    assert await here.subscribed("+", handling=1) == [5]
    assert await here.subscribed("#", handling=2) == []
    assert await here.subscribed("$share/g/t") == []


async def test_each_accepted_filter_gets_a_copy(here):
    here.retain("t", 5)
    assert await here.subscribed("t", "+") == [5, 5]
    here.durable(here.subscribe("#", "t/#"), "half", FAILED, 1)
    await here.run()
    assert here.client.taken() == [5]


async def test_many_filters_take_one_query():
    here = Setting(250)
    here.durable(here.subscribe(*(f"t/{number}" for number in range(250)), qos=0))
    assert len(here.link.unanswered) == 1
    here.link.ask = None
    await here.run()
    assert here.client.taken() == list(range(250))


async def test_a_publish_from_before_the_subscription_does_not_replace_the_copy(here):
    here.retain("t", 5)
    pending = here.subscribe("t", floors=(5,))
    here.order.admit(0, 5, "t", "t", True, {})
    here.durable(pending)
    await here.run()
    assert here.client.taken() == [5]


async def test_a_publish_without_a_route_arrives_as_a_copy(here):
    here.retain("t/a", 5, read=UNROUTED)
    assert await here.subscribed("t/+") == [5]
    here.retain("t/a", 6, read=UNROUTED)
    await here.run()
    assert here.client.taken() == []  # the router may still deliver it
    here.order.reached(0, 99)
    assert here.client.taken() == [6]
    here.retain("t/b", 8, read=ROUTED)
    here.retain("t/c", 9, read=UNROUTED)
    await here.run()
    assert here.client.taken() == [9]


@pytest.mark.parametrize("is_before_the_change", [True, False])
async def test_a_new_coordinator_finds_a_publish_without_a_route(here, is_before_the_change):
    here.order.reached(0, 99)
    here.retain("t/a", 5, read=UNROUTED)
    assert await here.subscribed("t/+") == [5]
    if is_before_the_change:
        here.retain("t/b", 6, read=UNROUTED)  # the report is lost
    here.change_coordinator()
    await here.run()
    if not is_before_the_change:
        here.retain("t/b", 6, read=UNROUTED)
        await here.run()
    assert here.client.taken() == [6]


async def test_old_subscriptions_do_not_read_again_at_a_new_coordinator(here, monkeypatch):
    monkeypatch.setattr(catch_up, "RACE_SECONDS", 0)
    await here.begin("old")
    await here.begin("recent")
    here.change_coordinator()
    assert [query.filters[0].filter for query, _ in here.link.unanswered] == ["recent"]


async def test_a_coordinator_change_before_the_suback(here):
    here.retain("t", 5)
    here.durable(here.subscribe("t"))
    here.change_coordinator()
    await here.run()
    assert (here.acknowledged, here.client.taken()) == (["it"], [5])


async def test_a_live_message_is_not_repeated_as_a_copy(here):
    await here.begin("t")
    here.order.admit(0, 6, "t", "t", True, {here.client: None})
    here.retain("t", 6, read=UNROUTED)
    here.order.reached(0, 7)
    await here.run()
    assert here.client.taken() == []


async def test_an_ended_subscription_gets_nothing(here):
    await here.begin("t")
    here.unsubscribe("t")
    await here.begin("t", handling=2)
    here.retain("t", 6, read=UNROUTED)
    here.order.reached(0, 7)
    await here.run()
    assert here.client.taken() == []


async def test_a_persistent_session_has_its_copies_before_the_suback(here):
    here.client.is_persistent, appender = True, here.coordinator.appender
    here.retain("t", 5)
    here.durable(here.subscribe("t"), "first")
    here.durable(here.subscribe("t"), "later")
    await here.run()
    assert (appender.values, here.acknowledged) == ([b"5", b"5"], [])
    appender.durable.pop(0)(None, None)
    await settle()
    assert here.acknowledged == ["first"]
    appender.acknowledge()
    await settle()
    assert (here.acknowledged, here.client.taken()) == (["first", "later"], [])


async def test_a_publish_without_a_route_is_queued_even_if_reported_before_the_suback(here):
    here.client.is_persistent, appender = True, here.coordinator.appender
    here.retain("t", 5)
    await here.begin("t")
    here.retain("t", 6, read=UNROUTED)
    await here.run()
    appender.acknowledge()
    await here.run()
    assert (appender.values, here.client.taken()) == ([b"5", b"6"], [])


async def paused(here):
    here.delivery._successors._read_all()
    await here.run()


@pytest.mark.parametrize("is_live_again", [False, True])
async def test_a_repeated_subscribe_gets_a_value_that_was_delivered_before_it_was_retained(
    here, monkeypatch, is_live_again
):
    monkeypatch.setattr(successors, "_PAUSE", 600)
    here.retain("t/a", 1)
    here.retain("t/b", 2)
    here.order.reached(0, 3)
    assert await here.subscribed("t/#") == [1, 2]
    here.order.admit(0, 5, "t/#", "t/a", True, {})
    assert await here.subscribed("t/#") == [2]
    await paused(here)
    if is_live_again:  # which answers the SUBSCRIBE
        here.order.admit(0, 6, "t/#", "t/a", True, {})
    here.retain("t/a", 5)
    await paused(here)
    await paused(here)
    assert here.client.taken() == ([] if is_live_again else [5])
    await paused(here)
    assert (here.coordinator.barrier.held, here.client.taken()) == ([], [])


async def test_so_does_a_persistent_session(here, monkeypatch):
    def delivered():
        appender = here.coordinator.appender
        copies = [decode(0, b"c", value, headers) for _, value, headers in appender.appended]
        appender.appended.clear()
        appender.acknowledge()
        filters = held("t/#")
        return [int(copy.value) for copy in copies if last_sent.record_if_current(copy, filters)]

    monkeypatch.setattr(successors, "_PAUSE", 600)
    here.retain("t/a", 1)
    here.retain("t/b", 2)
    await here.subscribed("t/#")
    here.client.is_persistent, here.client.last_sent = True, (last_sent := LastSent())
    assert last_sent.record_if_current(live(5, "t/a", "t/#"), held("t/#"), retain=True)
    await here.begin("t/#")
    assert delivered() == [2]
    await paused(here)
    assert delivered() == []
    here.retain("t/a", 5)
    await paused(here)
    assert delivered() == [5]
    await paused(here)
    assert delivered() == []
