"""I1, I3 and I4: killing the router's JVM or Kafka under traffic causes no loss, duplicates or reordering."""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable

from edge.mqtt.packets import Publish
from tests.live.failures.conftest import SECONDS_TO_COME_BACK
from tests.live.failures.kills import Scene
from tests.live.peers import Peer

MESSAGES = 2_000

Flows = dict[str, tuple[int, list[int]]]
"""Topic → QoS, and the numbers that are published there."""


def flows_of(topic: str) -> Flows:
    """Two thousand numbers at each QoS; at 0 and 2 they alternate between two topics."""
    numbers = list(range(MESSAGES))
    found = {f"{topic}/1": (1, numbers)}
    for qos in (0, 2):
        found |= {f"{topic}/{qos}/{place}": (qos, numbers[place::2]) for place in (0, 1)}
    return found


async def publish(publisher: Peer, flows: Flows, kill: Callable[[], Awaitable[None]]) -> None:
    """Publish the numbers in order, awaiting `kill` midway."""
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
            await kill()
    assert set(await asyncio.wait_for(asyncio.gather(*acknowledged), SECONDS_TO_COME_BACK)) == {0}


def sorted_by_topic(messages: list[Publish]) -> Flows:
    """The received messages by topic, in arrival order."""
    numbers: dict[tuple[str, int], list[int]] = defaultdict(list)
    for message in messages:
        numbers[message.topic, message.qos].append(int(message.payload))
    return {topic: (qos, came) for (topic, qos), came in numbers.items()}


async def every_qos_arrives_once_and_in_order(scene: Scene) -> None:
    """The uncommitted batch is written again, but each message is delivered once at every QoS."""
    topic = scene.topic
    exact, wildcard, publisher = (
        await scene.connect(scene.far),
        await scene.connect(scene.far),
        await scene.connect(scene.near),
    )
    flows = flows_of(topic)
    await exact.subscribe(*flows)
    await wildcard.subscribe(f"{topic}/#")
    await publish(publisher, flows, scene.kill)
    for subscriber in (exact, wildcard):
        came = await subscriber.take(3 * MESSAGES, SECONDS_TO_COME_BACK)
        assert sorted_by_topic(came) == flows
    await scene.restart()
    # On each topic, any duplicates from the restarted router precede this message.
    for name in flows:
        await publisher.publish(name, "end")
    for subscriber in (exact, wildcard):
        assert await subscriber.payloads(len(flows), SECONDS_TO_COME_BACK) == ["end"] * len(flows)
        assert subscriber.inbox == []


async def subscriptions_made_during_the_outage_are_served(scene: Scene) -> None:
    """The router resumes at its position, and finds the subscriptions made while it was down."""
    topic = scene.topic
    publisher, subscriber = await scene.connect(scene.near), await scene.connect(scene.far)
    await scene.kill()
    await subscriber.subscribe(topic, f"{topic}/+")
    for number in range(50):
        await publisher.publish(f"{topic}/{number}" if number % 2 else topic, str(number))
    came = sorted(map(int, await subscriber.payloads(50, SECONDS_TO_COME_BACK)))
    assert came == list(range(50))


def numbers(messages: list[Publish], topic: str) -> list[int]:
    """The numbers on one topic, in the order in which they came."""
    return [int(message.payload) for message in messages if message.topic == topic]


async def acknowledged_messages_arrive_once_and_in_order(scene: Scene) -> None:
    """Publishes that wait for Kafka at its kill are acknowledged after its restart."""
    topic = scene.topic
    subscriber, publisher = await scene.connect(scene.far), await scene.connect(scene.near)
    await subscriber.subscribe(f"{topic}/#")
    acknowledged: list[asyncio.Future[int]] = []
    for number in range(1_000):
        if number == 500:
            await scene.kill()
        acknowledged += [publisher.client.publish(f"{topic}/{qos}", b"%d" % number, qos) for qos in (1, 2)]
        await asyncio.sleep(0.001)  # paced so that the kill happens during traffic
    assert set(await asyncio.wait_for(asyncio.gather(*acknowledged), SECONDS_TO_COME_BACK)) == {0}
    came = await subscriber.take(2_000, SECONDS_TO_COME_BACK)
    assert numbers(came, f"{topic}/1") == list(range(1_000))
    assert numbers(came, f"{topic}/2") == list(range(1_000))
    await scene.restart()
    for qos in (1, 2):  # any duplicates would precede these
        await publisher.publish(f"{topic}/{qos}", "-1", qos)
    assert [message.payload for message in await subscriber.take(2)] == [b"-1", b"-1"]
    assert subscriber.inbox == []
