"""Runs several scenarios around one kill, because waiting for the recovery takes most of a test's time.

A scenario is a coroutine function that takes a `Scene`. It prepares its clients, awaits `scene.kill()`, and checks
what they see. Scenarios prepare one after the other, in the given order, and the kill follows the last one at once.
So those that need the kill at a particular moment come last. After the kill, all continue concurrently.
"""

import asyncio
import itertools
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field

from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from tests.live.conftest import Connecting
from tests.live.failures.conftest import SECONDS_TO_COME_BACK
from tests.live.peers import Peer


@dataclass
class Scene:
    """One scenario's view of the stack and of the kill."""

    stack: Stack
    connect: Connecting
    near: MqttAddress
    """A combined gateway that survives, unless both are killed."""
    far: MqttAddress
    """The other one, which is the victim when a gateway is killed."""
    topic: str
    """A topic of two levels, whose first level no other scenario has."""
    killed: asyncio.Event
    recovered: asyncio.Event
    prepared: asyncio.Event = field(default_factory=asyncio.Event)

    @property
    def edge(self) -> MqttAddress:
        """The edge, whose coordinators are inside the two combined gateways."""
        return self.stack.mqtt[2]

    def client_id(self, name: str) -> str:
        """A client id that starts with `name` and that no other scenario has."""
        return f"{name}-{self.topic.partition('/')[0]}"

    async def kill(self) -> None:
        """Declare the scenario prepared, and wait until the kill has happened."""
        self.prepared.set()
        await self.killed.wait()

    async def restart(self) -> None:
        """Like `kill`, but wait until the killed components are ready again."""
        self.prepared.set()
        await self.recovered.wait()

    async def publish_across_kill(self, flows: Sequence[tuple[Peer, str, int]], half: int) -> list[str]:
        """Publish numbers: at least `half` before the kill, which finds some in flight, and `half` after it.

        Args:
            flows: Publisher, topic and QoS. Each gets the same numbers, each acknowledged before the next.
            half: How many numbers.

        Returns:
            The payloads of one flow.
        """
        sent: list[str] = []

        async def publish_next() -> None:
            sent.append(str(len(sent)))
            await asyncio.gather(
                *(publisher.publish(topic, sent[-1], qos) for publisher, topic, qos in flows)
            )

        for _ in range(half):
            await publish_next()
        self.prepared.set()
        while not self.killed.is_set():
            await publish_next()
            await asyncio.sleep(0.01)  # leaves the CPU to the scenarios that still prepare
        for _ in range(half):
            await publish_next()
        return sent


Scenario = Callable[[Scene], Awaitable[None]]
_numbers = itertools.count(1)


async def kill_during(stack: Stack, connect: Connecting, parts: Sequence[str], *scenarios: Scenario) -> None:
    """Kill the components at once, and check every scenario. Nothing else may restart, and they only once."""
    near, far = stack.mqtt[:2]
    if near.node in parts:
        near, far = far, near
    expected = {part: stack.restarts(part) + (part in parts) for part in stack.supervisor.names}
    killed, recovered = asyncio.Event(), asyncio.Event()
    async with asyncio.TaskGroup() as running:
        for scenario in scenarios:
            scene = Scene(stack, connect, near, far, f"scene{next(_numbers)}/x", killed, recovered)
            running.create_task(scenario(scene))
            await scene.prepared.wait()
        restarts = {part: stack.kill(part) for part in parts}
        killed.set()
        for part, before in restarts.items():
            await asyncio.to_thread(stack.wait_restarted, part, before, SECONDS_TO_COME_BACK)
        recovered.set()
    assert {part: stack.restarts(part) for part in expected} == expected
