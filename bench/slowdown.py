"""What the clients of one gateway see while Kafka is slow. Times are seconds on the monotonic clock."""

import asyncio
import itertools
import time
import uuid
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from functools import partial

from admin.stack.gateway import MqttAddress
from edge.client import Client, ConnectionLostError, OnMessage
from edge.mqtt.packets import Connect, Publish, Subscription, Will

KINDS = ("clean", "persistent", "shared")
"""There is one subscriber of each kind."""
CONNECT_INTERVAL = 3
"""Seconds between two new clients. A message is published every second."""
CONNECT_TIMEOUT = 60.0
_KEEP_ALIVE = 600  # longer than a run, so that only the gateway can end a connection
_NORMAL = 2.0  # seconds; a delivery that takes longer is not normal


@dataclass
class Attempt:
    """A new client's CONNECT. It is not repeated."""

    at: float
    took: float | None = None
    """Until it was granted; None if it is pending, was rejected, or timed out."""


@dataclass
class Observations:
    """What the clients have seen so far. Messages are numbered from 0."""

    sent_at: list[float] = field(default_factory=list)
    acknowledged: set[int] = field(default_factory=set)
    arrived_at: dict[str, dict[int, float]] = field(default_factory=lambda: {kind: {} for kind in KINDS})
    """By subscriber, each message's first arrival."""
    attempts: list[Attempt] = field(default_factory=list)
    dropped: int = 0
    """The lost connections of the publisher and the subscribers."""
    wills: int = 0

    @property
    def missing(self) -> int:
        """The deliveries of acknowledged messages that have not happened."""
        return sum(len(self.acknowledged - arrived.keys()) for arrived in self.arrived_at.values())

    @property
    def unacknowledged(self) -> int:
        """The messages without a PUBACK."""
        return len(self.sent_at) - len(self.acknowledged)

    def delivered(self, kind: str, before: float) -> int:
        """How many messages a subscriber had by then."""
        return sum(at < before for at in self.arrived_at[kind].values())

    def granted(self, first: int, within: float) -> int:
        """How many of the first so many CONNECTs were granted in time."""
        return sum(attempt.took is not None and attempt.took < within for attempt in self.attempts[:first])

    def deliveries_normal_after(self, end: float) -> float:
        """From `end` until the last slow delivery."""
        arrivals = (arrival for arrived in self.arrived_at.values() for arrival in arrived.items())
        return max([end, *(at for number, at in arrivals if at - self.sent_at[number] > _NORMAL)]) - end


class Clients:
    """A QoS 1 publisher with a will, its subscribers, a subscriber to the will, and new clients that arrive."""

    def __init__(self, gateway: MqttAddress) -> None:
        self.seen = Observations()
        self._gateway = gateway
        self._topic = f"slowdown/{uuid.uuid4().hex}"
        self._clients: list[Client] = []
        self._attempts: list[asyncio.Task[None]] = []

    @asynccontextmanager
    async def connected(self) -> AsyncIterator[None]:
        """Connect the publisher and the subscribers for the duration of a block."""
        topic, will = self._topic, Will(f"{self._topic}/will", b"gone", qos=1)
        try:
            for kind in KINDS:
                filter = f"$share/group/{topic}" if kind == "shared" else topic
                await self._subscribe(filter, partial(self._receive, kind), is_clean=kind != "persistent")
            await self._subscribe(will.topic, self._receive_will)
            self._publisher = await self._connect(will=will)
            self._clients.append(self._publisher)
            yield
        finally:
            self.seen.dropped = sum(client.ended.done() for client in self._clients)
            for attempt in self._attempts:
                attempt.cancel()
            await asyncio.gather(
                *(client.disconnect() for client in self._clients if not client.ended.done())
            )

    @asynccontextmanager
    async def active(self) -> AsyncIterator[None]:
        """Publish and let new clients arrive, for the duration of a block."""
        running = asyncio.create_task(self._run())
        try:
            yield
        finally:
            if not running.cancel():
                running.result()

    async def settle(self, seconds: float) -> None:
        """Wait until every CONNECT is over and every message is acknowledged and delivered, or the time is up."""
        deadline = time.monotonic() + seconds
        await asyncio.gather(*self._attempts)
        while (self.seen.missing or self.seen.unacknowledged) and time.monotonic() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(0.1)

    async def _run(self) -> None:
        began_at = time.monotonic()
        for number in itertools.count():
            await asyncio.sleep(began_at + number - time.monotonic())
            self.seen.sent_at.append(time.monotonic())
            with suppress(ConnectionLostError):
                done = self._publisher.publish(self._topic, b"%d" % number, 1)
                done.add_done_callback(partial(self._acknowledge, number))
            if number % CONNECT_INTERVAL == 0:
                self._attempts.append(asyncio.create_task(self._attempt()))

    async def _attempt(self) -> None:
        self.seen.attempts.append(attempt := Attempt(time.monotonic()))
        with suppress(ConnectionLostError, OSError):  # which includes TimeoutError
            client = await self._connect()
            attempt.took = time.monotonic() - attempt.at
            await client.disconnect()

    async def _subscribe(self, filter: str, on_message: OnMessage, *, is_clean: bool = True) -> None:
        self._clients.append(client := await self._connect(on_message, is_clean=is_clean))
        codes = await asyncio.wait_for(client.subscribe(Subscription(filter, 1)), CONNECT_TIMEOUT)
        if codes != (1,):
            raise ConnectionRefusedError(f"the gateway answered a subscription to {filter} with {codes}")

    async def _connect(
        self,
        on_message: OnMessage = lambda _message: None,
        *,
        is_clean: bool = True,
        will: Will | None = None,
    ) -> Client:
        packet = Connect(uuid.uuid4().hex, clean_start=is_clean, keep_alive=_KEEP_ALIVE, will=will)
        async with asyncio.timeout(CONNECT_TIMEOUT):
            return await Client.connect(self._gateway.host, self._gateway.port, packet, on_message)

    def _acknowledge(self, number: int, done: asyncio.Future[int]) -> None:
        if done.exception() is None:
            self.seen.acknowledged.add(number)

    def _receive(self, kind: str, message: Publish) -> None:
        self.seen.arrived_at[kind].setdefault(int(message.payload), time.monotonic())

    def _receive_will(self, _message: Publish) -> None:
        self.seen.wills += 1
