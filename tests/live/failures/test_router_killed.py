"""I3 and I4: killing the router's JVM under traffic causes no loss, duplicates or reordering."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable

import pytest

from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import Publish
from tests.live.conftest import Connecting
from tests.live.peers import Peer

pytestmark = [pytest.mark.live, pytest.mark.timeout(900, func_only=True)]

MESSAGES = 2_000
SECONDS_TO_COME_BACK = 300.0

Flows = dict[str, tuple[int, list[int]]]
"""Topic → QoS, and the numbers that are published there."""


def flows_of(topic: str) -> Flows:
    """Two thousand numbers at each QoS; at 0 and 2 they alternate between two topics."""
    numbers = list(range(MESSAGES))
    found = {f"{topic}/1": (1, numbers)}
    for qos in (0, 2):
        found |= {f"{topic}/{qos}/{place}": (qos, numbers[place::2]) for place in (0, 1)}
    return found


async def publish(publisher: Peer, flows: Flows, kill: Callable[[], object]) -> None:
    """Publish the numbers in order, calling `kill` midway."""
    acknowledged: list[asyncio.Future[int]] = []
    topics_of: dict[int, list[tuple[str, int]]] = defaultdict(list)
    for topic, (qos, numbers) in flows.items():
        for number in numbers:
            topics_of[number].append((topic, qos))
    for number in range(MESSAGES):
        acknowledged += [
            publisher.client.publish(name, b"%d" % number, qos) for name, qos in topics_of[number]
        ]
        if number % 20 == 0:
            await asyncio.sleep(0.005)  # about 2,000 a second, so that the kill happens during traffic
        if number == MESSAGES // 2:
            kill()
    assert set(await asyncio.wait_for(asyncio.gather(*acknowledged), SECONDS_TO_COME_BACK)) == {0}


def sorted_by_topic(messages: list[Publish]) -> Flows:
    """The received messages by topic, in arrival order."""
    numbers: dict[tuple[str, int], list[int]] = defaultdict(list)
    for message in messages:
        numbers[message.topic, message.qos].append(int(message.payload))
    return {topic: (qos, came) for (topic, qos), came in numbers.items()}


async def test_messages_arrive_once_and_in_order_after_a_router_kill(
    stack: Stack, connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str
) -> None:
    """The uncommitted batch is written again, but each message is delivered once at every QoS."""
    exact, wildcard, publisher = await connect(gw2), await connect(gw2), await connect(gw1)
    flows = flows_of(topic)
    await exact.subscribe(*flows)
    await wildcard.subscribe(f"{topic}/#")
    restarts: list[int] = []
    await publish(publisher, flows, lambda: restarts.append(stack.kill("router")))
    for subscriber in (exact, wildcard):
        came = await subscriber.take(3 * MESSAGES, SECONDS_TO_COME_BACK)
        assert sorted_by_topic(came) == flows
    await asyncio.to_thread(stack.wait_restarted, "router", restarts[0], SECONDS_TO_COME_BACK)
    # On each topic, any duplicates from the restarted router precede this message.
    for name in flows:
        await publisher.publish(name, "end")
    for subscriber in (exact, wildcard):
        assert await subscriber.payloads(len(flows), SECONDS_TO_COME_BACK) == ["end"] * len(flows)
        assert subscriber.inbox == []


async def test_messages_published_during_a_router_outage_are_delivered(
    stack: Stack, connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str
) -> None:
    """The router resumes at its position, and finds the subscriptions made while it was down."""
    publisher, subscriber = await connect(gw1), await connect(gw2)
    restarts = stack.kill("router")
    await subscriber.subscribe(topic, f"{topic}/+")
    for number in range(50):
        await publisher.publish(f"{topic}/{number}" if number % 2 else topic, str(number))
    came = sorted(map(int, await subscriber.payloads(50, SECONDS_TO_COME_BACK)))
    assert came == list(range(50))
    await asyncio.to_thread(stack.wait_restarted, "router", restarts, SECONDS_TO_COME_BACK)
