"""Subscription changes take effect immediately, and stay in effect when the router reloads its table."""

import asyncio

import pytest

from admin.stack.embedded import Stack
from admin.stack.gateway import LISTENING, MqttAddress
from edge.mqtt.properties import Properties
from routing.supervision.router_log import RouterLog
from sluicemq.contracts import state_record
from sluicemq.contracts.state_record import GatewayState, RouterSeen
from sluicemq.kafka_io.clients import new_producer
from tests.live.conftest import Connecting
from tests.live.failures.conftest import PARTITIONS
from tests.live.peers import eventually, sibling, within

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(360, func_only=True),
    pytest.mark.only_real("the Spark router"),
]

TIMEOUT = 150.0
NEW_TABLES = 2
"""The first reload adds the in-band routes to the table and drops the removed ones."""


def generation(stack: Stack) -> int:
    """The router's current generation; each one reloads the table."""
    return RouterLog(stack.kafka, stack.topics).load().generation.number


async def test_subscription_changes_hold_across_table_reloads(
    stack: Stack, connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, client_id: str
) -> None:
    """A new filter, an UNSUBSCRIBE, a QoS change and a session expiry, checked at once and after each reload.

    tests/live/test_secured.py covers ACL changes.
    """
    fence = sibling(topic, f"{topic}/fence", PARTITIONS)
    publisher, steady, new, gone, raised, lowered = [await connect(gw) for gw in (gw1, *[gw2] * 5)]
    for peer, qos in ((steady, 2), (gone, 2), (raised, 0), (lowered, 2)):
        await peer.subscribe(topic, qos=qos)
    short = Properties(session_expiry_interval=1)
    expiring = await connect(gw2, client_id=client_id, properties=short)
    await expiring.subscribe(topic, qos=2)
    restarts = stack.restarts("router")

    async def publish(payload: str) -> None:
        await publisher.publish(topic, payload, qos=2)
        await publisher.publish(fence, payload, qos=2)

    async def next_table() -> None:
        at_first = generation(stack)
        await publisher.subscribe(f"{topic}/unused/{at_first}")  # an unchanged table is not read again
        await eventually(lambda: generation(stack) > at_first, "the router reads its table", TIMEOUT)

    await next_table()  # All of that is in the table now.
    await publish("before")
    for peer, qos in ((steady, 2), (gone, 2), (raised, 0), (lowered, 2), (expiring, 2)):
        [message] = await peer.take(1, TIMEOUT)
        assert (message.payload, message.qos) == (b"before", qos)
    await new.subscribe(topic, qos=1)
    assert await gone.unsubscribe(topic) == (0,)
    await gone.subscribe(fence)
    await raised.subscribe(topic, qos=1)
    await lowered.subscribe(topic, qos=0)
    expiring.client.drop()
    await within(expiring.client.ended)
    moments = [f"after {number}" for number in range(NEW_TABLES + 1)]
    for moment in moments:
        await publish(moment)
        if moment != moments[-1]:
            await next_table()
    for peer, qos in ((steady, 2), (new, 1), (raised, 1), (lowered, 0)):
        came = await peer.take(len(moments), TIMEOUT)
        assert [(message.payload.decode(), message.qos) for message in came] == [(m, qos) for m in moments]
    # Only the final messages arrived.
    assert await gone.payloads(len(moments), TIMEOUT) == moments
    assert not gone.inbox
    back = await connect(gw2, client_id=client_id, clean_start=False, properties=short)
    await back.subscribe(fence)
    await publish("end")
    assert await back.payloads(1, TIMEOUT) == ["end"]
    assert stack.restarts("router") == restarts


async def test_a_starting_gateway_fences_a_router_that_lacks_the_routes_it_has_skipped(
    stack, connect, gw1, gw2, topic
):
    """A false report makes it skip the whole subscription log, while the router holds an older table."""
    producer, subscriber = new_producer(stack.kafka), await connect(gw2)
    key, value = state_record.encode(
        GatewayState("ahead", 0, 5, "boot", 0, router=RouterSeen(table_version=(1 << 40, 1 << 40)))
    )
    stack.pause("router")
    try:
        await subscriber.subscribe(topic, qos=1)
        producer.produce(stack.topics.states, value, key)
        assert not producer.flush(TIMEOUT)
        restarts = stack.terminate("gw1")
        await asyncio.to_thread(stack.supervisor.wait_for_restart, "gw1", restarts, LISTENING, TIMEOUT)
        await (await connect(gw1)).publish(topic, "behind the fence", qos=1)
    finally:
        stack.resume("router")
        producer.produce(stack.topics.states, None, key)
        producer.flush(TIMEOUT)
    assert await subscriber.payloads(1, TIMEOUT) == ["behind the fence"]
