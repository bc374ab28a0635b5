"""Open-loop QoS 1 traffic that runs in the caller's event loop for as long as a block lasts."""

import asyncio
import itertools
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing

from bench.load import packets
from bench.load.client import Client, open_client
from bench.load.latency import LatencyLoad, Receiver, topic_of
from bench.statistics import Sample


class SteadyTraffic:
    """Numbered messages, and when each was due and arrived. The load's durations are not used."""

    def __init__(self, load: LatencyLoad) -> None:
        self._load = load
        self.receiver = Receiver(load)
        self.due_at: list[float] = []

    @asynccontextmanager
    async def flowing(self) -> AsyncIterator[None]:
        """Publish until the block ends, then wait for the last messages."""
        load, receiver = self._load, self.receiver
        with (
            closing(
                await open_client(load.host, load.subscribe_port, "steady-sub", receiver.take)
            ) as subscriber,
            closing(await open_client(load.host, load.publish_port, "steady-pub")) as publisher,
        ):
            await subscriber.subscribed("bench/latency/+", 1)
            receiver.client = subscriber
            subscriber.hand_over()
            publishing = asyncio.create_task(self._publish(publisher))
            try:
                yield
            finally:
                if not publishing.cancel():
                    publishing.result()
            await self.caught_up()

    async def caught_up(self, seconds: float = 180.0) -> None:
        """Wait until each topic has delivered the last message sent so far, or a later one, or the time is up."""
        first = max(0, len(self.due_at) - self._load.topics)
        topics, deadline = len(self.due_at) - first, time.monotonic() + seconds
        while time.monotonic() < deadline:
            if sum(number >= first for number in self.receiver.newest.values()) >= topics:
                return
            await asyncio.sleep(0.05)

    def samples(self, since: float = 0.0) -> list[Sample]:
        """The delays of the messages that arrived from then on, counted from when each was due."""
        return [
            Sample(self.due_at[number], at_ns / 1e9 - self.due_at[number])
            for number, at_ns in sorted(self.receiver.arrived.items())
            if at_ns / 1e9 >= since
        ]

    def errors(self) -> dict[str, int]:
        """The numbers of messages lost, duplicated and reordered, once the traffic has ended."""
        receiver = self.receiver
        lost = len(self.due_at) - len(receiver.arrived)
        return {"lost": lost, "duplicated": receiver.repeated, "reordered": receiver.disordered}

    async def _publish(self, publisher: Client) -> None:
        load, began_at = self._load, time.monotonic()
        for number in itertools.count():
            due_at = began_at + number / load.rate
            await asyncio.sleep(due_at - time.monotonic())
            self.due_at.append(due_at)
            payload = number.to_bytes(8).ljust(load.payload, b"\0")
            publisher.write(packets.publish(topic_of(number % load.topics), payload, number % 65_535 + 1))
