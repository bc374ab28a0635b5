"""Open-loop QoS 1 traffic that runs in the caller's event loop for as long as a block lasts."""

import asyncio
import itertools
import struct
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing

from bench.load import packets
from bench.load.client import Client, answering_client, open_client
from bench.statistics import Sample

RATE = 200
"""Messages a second."""
TOPICS = 16
"""Enough to cover all partitions."""
PAYLOAD = 256
_STAMP = struct.Struct(">Q")


class Receiver:
    """Notes the subscriber's messages, whose payloads start with a sequence number."""

    def __init__(self) -> None:
        self.arrived: dict[int, int] = {}
        """Number → nanoseconds of the monotonic clock."""
        self.repeated = 0
        self.disordered = 0
        self.newest: dict[int, int] = {}

    def take(self, payload: bytes) -> None:
        """Note a message's arrival."""
        (number,), now = _STAMP.unpack_from(payload), time.monotonic_ns()
        if number in self.arrived:
            self.repeated += 1
            return
        topic = number % TOPICS
        if number < self.newest.get(topic, -1):
            self.disordered += 1
        self.newest[topic] = number
        self.arrived[number] = now


class SteadyTraffic:
    """Numbered messages, and when each was due and arrived."""

    def __init__(self, host: str, port: int) -> None:
        self._address = host, port
        self.receiver = Receiver()
        self.due_at: list[float] = []

    @asynccontextmanager
    async def flowing(self) -> AsyncIterator[None]:
        """Publish until the block ends, then wait for the last messages."""
        with (
            closing(await answering_client(*self._address, "steady-sub", "bench/latency/+")) as subscriber,
            closing(await open_client(*self._address, "steady-pub")) as publisher,
        ):
            subscriber.on_message = self.receiver.take
            publishing = asyncio.create_task(self._publish(publisher))
            try:
                yield
            finally:
                if not publishing.cancel():
                    publishing.result()
            await self.caught_up()

    async def caught_up(self, seconds: float = 180.0) -> None:
        """Wait until each topic has delivered the last message sent so far, or a later one, or the time is up."""
        first = max(0, len(self.due_at) - TOPICS)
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
        began_at = time.monotonic()
        for number in itertools.count():
            due_at = began_at + number / RATE
            await asyncio.sleep(due_at - time.monotonic())
            self.due_at.append(due_at)
            payload = _STAMP.pack(number).ljust(PAYLOAD, b"\0")
            publisher.write(
                packets.publish(f"bench/latency/{number % TOPICS:04d}", payload, number % 65_535 + 1)
            )
