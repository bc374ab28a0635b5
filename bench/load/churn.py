"""Subscription churn: clients that keep subscribing to new filters and dropping old ones."""

import asyncio
import itertools
import os
import random
import time
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

from edge.client import Client, ConnectionLostError
from edge.mqtt.packets import Connect, Subscription
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion

HELD = 3
"""The most filters of one client, besides `Churn.traffic_filter`."""
_SECONDS_TO_ANSWER = 120.0  # generous, for a busy machine
_SHAPE_SECONDS, _SHAPES_AT_A_TIME = 10, 3
_SESSION_EXPIRY = 5  # seconds


async def answer[Answer](request: Awaitable[Answer]) -> Answer:
    """Wait for the broker, or raise `TimeoutError`."""
    async with asyncio.timeout(_SECONDS_TO_ANSWER):
        return await request


def fleet_filter(number: int) -> str:
    """A new filter in one of three shapes: exact, with `+`, or with `#`."""
    return f"churn/{number}/{('state', '+', '#')[number % 3]}"


def shifting_filter(number: int) -> str:
    """A new filter in one of three shapes, which are drawn anew from about 1,000 every 10 s."""
    period = int(time.monotonic() // _SHAPE_SECONDS)
    choice = random.Random(period * _SHAPES_AT_A_TIME + number % _SHAPES_AT_A_TIME)  # noqa: S311 # nosec B311
    levels = [choice.choice(("+", "level")) for _ in range(choice.randint(1, 8))]
    return "/".join(["churn", str(number), *levels, *choice.choice(((), ("#",)))])


@dataclass
class Churn:
    """Each client makes one change a second, and catches up after a late answer."""

    host: str
    ports: Sequence[int]
    clients: int
    new_filter: Callable[[int], str] = fleet_filter
    changes_per_visit: int | None = None
    """If set, clients leave after about that many, and new ones come. Every third has a session that expires."""
    traffic_filter: str | None = None
    """A filter with messages, which each client holds too."""
    publishes: bool = False
    """Whether each visitor also sends itself a retained message on a new topic, and deletes it."""
    changes: int = 0
    """Acknowledged so far."""
    failures: int = 0
    """Rejected or unanswered requests and lost connections so far."""

    def __post_init__(self) -> None:
        self._visits, self._filters = itertools.count(), itertools.count()

    async def run(self) -> None:
        """Change subscriptions until cancelled."""
        await asyncio.gather(*map(self._keep_visiting, range(self.clients)))

    async def _keep_visiting(self, place: int) -> None:
        await asyncio.sleep(place / self.clients)
        while True:
            try:
                await self._visit(next(self._visits))
            except ConnectionLostError, OSError:
                self.failures += 1
                await asyncio.sleep(1)

    async def _visit(self, number: int) -> None:
        length = self.changes_per_visit and self.changes_per_visit + number % min(
            self.clients, self.changes_per_visit
        )
        expiry = _SESSION_EXPIRY if length and number % 3 == 0 else 0
        packet = Connect(
            f"churn{os.getpid()}x{id(self):x}n{number}",
            ProtocolVersion.V5,
            clean_start=True,
            keep_alive=0,
            properties=Properties(session_expiry_interval=expiry),
        )
        port, has_message = self.ports[number % len(self.ports)], asyncio.Event()
        client = await answer(Client.connect(self.host, port, packet, lambda _: has_message.set()))
        try:
            if self.publishes:
                await answer(_send_to_itself(client, number, has_message))
            if self.traffic_filter:
                await answer(client.subscribe(Subscription(self.traffic_filter, 1)))
            held: deque[str] = deque()
            began_at = time.monotonic()
            for second in range(length) if length else itertools.count():
                await answer(self._change(client, held))
                await asyncio.sleep(began_at + second + 1 - time.monotonic())
            if number % 2:  # the others vanish
                await answer(client.disconnect())
        finally:
            client.drop()

    async def _change(self, client: Client, held: deque[str]) -> None:
        if len(held) == HELD:
            (reason,) = await client.unsubscribe(held.popleft())
        else:
            held.append(self.new_filter(next(self._filters)))
            (reason,) = await client.subscribe(Subscription(held[-1], 1))
        if reason > 1:  # neither success nor the granted QoS
            self.failures += 1
        else:
            self.changes += 1


async def _send_to_itself(client: Client, number: int, has_message: asyncio.Event) -> None:
    """Every tenth visitor does so through a new share group."""
    topic = f"visits/{number}"
    await client.subscribe(Subscription(topic if number % 10 else f"$share/g{number}/{topic}", 1))
    await client.publish(topic, b"here", 1, True)
    await has_message.wait()
    await client.publish(topic, b"", 1, True)
