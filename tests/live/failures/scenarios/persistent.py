"""Persistent sessions under crashes: no acknowledged message is lost, and QoS 2 is exactly once, in order (I5, I6)."""

import asyncio
from contextlib import ExitStack

from tests.live.failures.kills import Scene
from tests.live.failures.subscriber import subscriber

MESSAGES = 160


async def sessions_get_every_message(scene: Scene) -> None:
    """Sessions of DEVICEs and of APPLICATIONs, at either QoS, each with a publisher of its own."""
    clients = {f"{kind}{qos}": qos for kind in ("persistent", "app") for qos in (1, 2)}
    flows = [(await scene.connect(scene.near), f"{scene.topic}/{name}", qos) for name, qos in clients.items()]
    with ExitStack() as at_end:
        there = {
            name: at_end.enter_context(subscriber(scene, name, f"{scene.topic}/{name}")) for name in clients
        }
        expected = [*await scene.publish_across_kill(flows, MESSAGES // 2), "end"]
        await scene.restart()
        for publisher, topic, qos in flows:
            await publisher.publish(topic, "end", qos)
        for name, qos in clients.items():
            await asyncio.to_thread(there[name].wait, "end", len(expected))
            if qos == 2:
                assert there[name].payloads == expected, name
            else:
                assert list(dict.fromkeys(there[name].payloads)) == expected, name
