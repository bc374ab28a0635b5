"""Acknowledged retained messages survive when both gateways are killed."""

import asyncio

from tests.live.failures.kills import Scene


async def acknowledged_retained_messages_survive(scene: Scene) -> None:
    topic = scene.topic
    publisher = await scene.connect(scene.near)
    topics = [f"{topic}/{number}" for number in range(50)]
    for name in topics:
        await publisher.publish(name, "first", retain=True)
    await publisher.publish(topics[0], "", retain=True)
    # The last are acknowledged right before the kill.
    await asyncio.gather(*(publisher.publish(name, "last", 2, retain=True) for name in topics[1:]))
    await scene.restart()
    for address in scene.stack.mqtt:
        subscriber = await scene.connect(address)
        await subscriber.subscribe(f"{topic}/+", qos=1)
        came = {message.topic: (message.payload, message.retain) for message in await subscriber.take(49)}
        assert came == dict.fromkeys(topics[1:], (b"last", True))
    cleaner = await scene.connect(scene.far)
    await asyncio.gather(*(cleaner.publish(name, "", retain=True) for name in topics))
