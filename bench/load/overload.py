"""QoS 1 publishers that offer more than the broker can deliver, between two periods of light traffic.

A publisher obeys back-pressure: while its window of unacknowledged messages is full, it withholds those that are due.
Times are seconds on the monotonic clock, which all processes share.
"""

import asyncio
import math
import os
import struct
import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from bench.load import packets
from bench.load.client import Client, answering_client
from bench.load.process import Measured, main
from bench.statistics import Sample, median
from edge.mqtt.protocol import MAXIMUM_PACKET_ID

_STAMP = struct.Struct(">Id")  # the message's number and the time of sending
_TICK = 0.005  # seconds between rounds of writes
_LIGHT_RATE = 200  # messages a second
_STUCK = 60.0  # seconds without progress after which the missing messages count as lost
_RECOVERY = 60.0  # seconds for which latency is watched after the backlog's end
_CALM = 5  # latency is normal again from the first of so many normal seconds in a row


@dataclass(frozen=True)
class OverloadLoad:
    """The generator's arguments."""

    host: str
    publish_port: int
    subscribe_port: int
    rate: int
    """Messages a second that are offered in total."""
    seconds: float
    baseline_seconds: float = 10.0
    publishers: int = 50
    window: int = 1_000
    """The most unacknowledged messages of one publisher: the gateway's Receive Maximum."""
    payload: int = 128


class Pair:
    """A publisher and the clean subscriber of its topic."""

    def __init__(self, publisher: Client, subscriber: Client, topic: str, load: OverloadLoad) -> None:
        self.clients = publisher, subscriber
        self.sent = self.withheld = self.acknowledged = self.delivered = self.repeated = 0
        self.newest = -1
        """The highest number delivered. A topic is ordered, so one that is not higher counts as repeated."""
        self.timed_from = 0
        """The latency of messages from this number on is sampled."""
        self.samples: list[Sample] = []
        self._window = load.window
        self._head = packets.publish(topic, bytes(load.payload))[: -load.payload - 2]
        self._padding = bytes(load.payload - _STAMP.size)
        publisher.on_completed, subscriber.on_message = self._acknowledge, self._receive

    @property
    def disconnected(self) -> int:
        """How many of the two connections have ended."""
        return sum(not client.is_open for client in self.clients)

    def offer(self, count: int) -> None:
        """Publish as many of these messages as the window allows, in one write."""
        publisher, now = self.clients[0], time.monotonic()
        room = min(count, self._window - self.sent + self.acknowledged) if publisher.is_open else 0
        if room:
            publisher.write(
                b"".join(
                    self._head + (n % MAXIMUM_PACKET_ID + 1).to_bytes(2) + _STAMP.pack(n, now) + self._padding
                    for n in range(self.sent, self.sent + room)
                )
            )
        self.sent += room
        self.withheld += count - room

    def _acknowledge(self) -> None:
        self.acknowledged += 1

    def _receive(self, payload: bytes) -> None:
        number, sent_at = _STAMP.unpack_from(payload)
        if number <= self.newest:
            self.repeated += 1
            return
        self.newest = number
        self.delivered += 1
        if number >= self.timed_from:
            self.samples.append(Sample(sent_at, time.monotonic() - sent_at))


def normal_after(samples: Iterable[Sample], since: float, limit: float) -> int | None:
    """Whole seconds from `since` to the first `_CALM` in a row whose median latency is within the limit, if any."""
    latencies = defaultdict(list)
    for sample in samples:
        latencies[math.floor(sample.sent_at - since)].append(sample.latency)
    normal = {second for second, found in latencies.items() if second >= 0 and median(found) <= limit}
    return min(
        (second for second in normal if normal.issuperset(range(second, second + _CALM))), default=None
    )


class _Traffic:
    def __init__(self, pairs: list[Pair]) -> None:
        self._pairs = pairs
        self._offered = 0

    def total(self, count: str) -> int:
        return sum(getattr(pair, count) for pair in self._pairs)

    def samples(self) -> list[Sample]:
        return [sample for pair in self._pairs for sample in pair.samples]

    async def offer(self, rate: float, seconds: float) -> None:
        """Offer messages at a fixed rate, to the publishers in turn."""
        began_at, first, pairs = time.monotonic(), self._offered, len(self._pairs)
        elapsed = 0.0
        while elapsed < seconds:
            await asyncio.sleep(_TICK)
            elapsed = min(time.monotonic() - began_at, seconds)
            due = first + int(elapsed * rate)
            for turn in range(self._offered, min(due, self._offered + pairs)):
                self._pairs[turn % pairs].offer(len(range(turn, due, pairs)))
            self._offered = due

    async def catch_up(self, rate: float) -> None:
        """Offer messages until those sent so far are acknowledged and delivered, or nothing moves any more."""
        ends = {pair: pair.sent for pair in self._pairs}

        def left() -> int:
            connected = ((pair, end) for pair, end in ends.items() if not pair.disconnected)
            return sum(max(0, end - min(pair.newest + 1, pair.acknowledged)) for pair, end in connected)

        progress_at = time.monotonic()
        while (before := left()) and time.monotonic() - progress_at < _STUCK:
            await self.offer(rate, 0.1)
            if left() < before:
                progress_at = time.monotonic()

    def time_from(self, number: Callable[[Pair], int]) -> None:
        for pair in self._pairs:
            pair.timed_from = number(pair)


async def measure(load: OverloadLoad) -> Measured:
    """Light traffic, the overload, and light traffic again until the backlog is gone and latency is normal."""
    pairs = await asyncio.gather(*(_pair(load, f"overload{os.getpid()}n{n}") for n in range(load.publishers)))
    traffic = _Traffic(pairs)
    await traffic.offer(_LIGHT_RATE, load.baseline_seconds)
    await traffic.catch_up(0)
    limit = 2 * median(sample.latency for sample in traffic.samples())

    traffic.time_from(lambda _pair: 1 << 32)
    began_at, before = time.monotonic(), traffic.total("sent")
    await traffic.offer(load.rate, load.seconds)
    ended_at = time.monotonic()
    during = {count: traffic.total(count) - before for count in ("acknowledged", "delivered")}
    during["withheld"] = traffic.total("withheld")

    traffic.time_from(lambda pair: pair.sent)
    await traffic.catch_up(_LIGHT_RATE)
    drained_at, recovery = time.monotonic(), None
    while recovery is None and time.monotonic() - drained_at < _RECOVERY:
        await traffic.offer(_LIGHT_RATE, 1)
        recovery = normal_after(traffic.samples(), drained_at, limit)
    await traffic.catch_up(0)
    measured = {
        "began_at": began_at,
        "ended_at": ended_at,
        "drained_at": drained_at,
        "during": during,
        "normal_latency": limit,
        "normal_after": recovery,
        "lost": sum(max(0, pair.acknowledged - pair.delivered) for pair in pairs),
        "unacknowledged": traffic.total("sent") - traffic.total("acknowledged"),
        "repeated": traffic.total("repeated"),
        "disconnected": traffic.total("disconnected"),
    }
    for pair in pairs:
        for client in pair.clients:
            client.close()
    return measured


async def _pair(load: OverloadLoad, topic: str) -> Pair:
    subscriber = await answering_client(load.host, load.subscribe_port, topic, topic)
    return Pair(await answering_client(load.host, load.publish_port, f"to{topic}"), subscriber, topic, load)


if __name__ == "__main__":
    main(OverloadLoad, measure)
