"""A SUBSCRIBE from the barrier to its copies."""

import pytest

from edge.mqtt.packets import Disconnect
from edge.mqtt.reason_codes import ReasonCode
from tests.coordinator.retained.fakes import settle
from tests.edge.gateway.subscriptions.retained.harness import Setting

FAILED = 0x80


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


async def test_the_barrier_follows_the_subscriptions_write(here):
    pending = here.subscribe("t")
    await settle()
    assert here.coordinator.barrier.held == []
    here.retain("t", 5)
    here.durable(pending)
    await here.run()
    assert (here.acknowledged, here.client.taken()) == (["it"], [5])


async def test_a_value_whose_intent_precedes_the_barriers_end_is_awaited(here):
    here.retain("t", 5)
    here.durable(here.subscribe("t"))
    await settle()
    here.coordinator.commit_intent()
    here.coordinator.barrier.open()
    here.retain("t", 6)
    await here.run()
    assert here.client.taken() == [6]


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


async def test_a_coordinator_change_before_the_suback(here):
    here.retain("t", 5)
    here.durable(here.subscribe("t"))
    here.change_coordinator()
    await here.run()
    assert (here.acknowledged, here.client.taken()) == (["it"], [5])


@pytest.mark.parametrize(("qos", "queued"), [(1, [b"5"]), (2, [])])
async def test_the_next_coordinator_queues_a_copy_again_only_below_qos_2(here, qos, queued):
    here.client.is_persistent = True
    here.retain("t", 5, qos=qos)
    await here.begin("t", qos=2)
    assert here.coordinator.appender.values == [b"5"]
    here.change_coordinator()
    await here.run()
    here.coordinator.appender.acknowledge()
    await here.run()
    assert (here.coordinator.appender.values, here.acknowledged) == (queued, ["it"] * len(queued))
    assert here.client.packets() == ([] if queued else [Disconnect(ReasonCode.SERVER_BUSY)])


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
