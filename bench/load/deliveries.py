"""Publishers that each have their own topic, and the subscribers of those topics. Only delivered messages count."""

import asyncio
import os
import struct
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from bench.load import packets
from bench.load.client import Client, answering_client, forget_session
from bench.load.connections import allow_files
from bench.load.process import Measured, main
from bench.processes import tree_cpu_seconds
from bench.statistics import percentile
from edge.mqtt.protocol import MAXIMUM_PACKET_ID

APPLICATION_PREFIX = "app"
"""The broker must treat client ids with this prefix as APPLICATIONs."""

_STAMP = struct.Struct(">Id")  # the publisher's number and the time of sending
_TICK = 0.002  # seconds between rounds of writes
_DRAIN_SECONDS = 30.0
_CONNECTING = 200  # clients at a time
_SHARE_MEMBERS = 4

Requests = Callable[[], Counter[str]]
"""Reads Kafka's request counters."""


@dataclass(frozen=True)
class DeliveriesLoad:
    """The generator's arguments."""

    host: str
    publish_port: int
    subscribe_port: int
    pattern: str = "clean"
    """`clean` or `persistent`: a subscriber for each publisher. `shared`: one group. `fan-in`: one APPLICATION.
    `none`: no subscriber."""
    publishers: int = 50
    window: int = 50
    """The messages of one publisher that may be undelivered or unacknowledged."""
    rate: int = 0
    """Messages a second in total, whatever arrives. 0 keeps the windows full instead."""
    qos: int = 1
    payload: int = 128
    warm_up: float = 3.0
    seconds: float = 12.0
    processes: dict[str, int] = field(default_factory=dict)
    """Whose CPU seconds to measure, each with its descendants."""
    tree: str = ""
    """The topics' first level; by default a new one."""
    name: str = ""
    """Part of each client id; by default a new one."""


class Publisher:
    """One publisher's counts and packets."""

    def __init__(self, client: Client, number: int, topic: str, load: DeliveriesLoad) -> None:
        self.client = client
        self._number = number
        self.sent = self.delivered = self.completed = 0
        self._head = packets.publish(topic, bytes(load.payload), qos=load.qos)[: -load.payload - 2]
        self._padding = bytes(load.payload - _STAMP.size)

    @property
    def outstanding(self) -> int:
        """The messages that are not yet both delivered and acknowledged."""
        return self.sent - min(self.delivered, self.completed)

    def send(self, count: int) -> None:
        """Publish in one write."""
        payload = _STAMP.pack(self._number, time.perf_counter()) + self._padding
        ids = (number % MAXIMUM_PACKET_ID + 1 for number in range(self.sent, self.sent + count))
        self.client.write(b"".join(self._head + packet_id.to_bytes(2) + payload for packet_id in ids))
        self.sent += count


class Traffic:
    """Drives the publishers, and records the deliveries."""

    def __init__(self, publishers: list[Publisher], load: DeliveriesLoad) -> None:
        self.publishers = publishers
        self._load = load
        self.latencies: list[float] = []
        self._progressed = set(publishers)
        for publisher in publishers:
            publisher.client.on_completed = self._completion_of(publisher)

    @property
    def missing(self) -> int:
        """Messages sent minus messages delivered."""
        return sum(publisher.sent - publisher.delivered for publisher in self.publishers)

    def delivered(self, payload: bytes) -> None:
        """Count a message at a subscriber."""
        number, sent_at = _STAMP.unpack_from(payload)
        self.latencies.append(time.perf_counter() - sent_at)
        publisher = self.publishers[number]
        publisher.delivered += 1
        self._progressed.add(publisher)

    async def run(self, seconds: float) -> None:
        """Publish for a while."""
        began_at, sent = time.perf_counter(), 0
        while (elapsed := time.perf_counter() - began_at) < seconds:
            while sent < elapsed * self._load.rate:
                self.publishers[sent % len(self.publishers)].send(1)
                sent += 1
            if not self._load.rate:
                self.refill()
            await asyncio.sleep(_TICK)

    async def drain(self) -> None:
        """Wait for the last messages, or until they count as lost."""
        deadline = time.monotonic() + _DRAIN_SECONDS
        while self.missing > 0 and time.monotonic() < deadline:  # noqa: ASYNC110 - outside the measurement
            await asyncio.sleep(0.05)

    def refill(self) -> None:
        """Fill every window that is at most half full."""
        for publisher in self._progressed:
            if 2 * (room := self._load.window - publisher.outstanding) >= self._load.window:
                publisher.send(room)
        self._progressed.clear()

    def _completion_of(self, publisher: Publisher) -> Callable[[], None]:
        def completed() -> None:
            publisher.completed += 1
            self._progressed.add(publisher)

        return completed


async def measure(load: DeliveriesLoad, requests: Requests = Counter) -> Measured:
    """Warm up, measure, wait for the last messages, and remove the sessions."""
    async with connected(load) as traffic:
        return await observe(traffic, load, requests)


@asynccontextmanager
async def connected(load: DeliveriesLoad) -> AsyncIterator[Traffic]:
    """Connect and subscribe the clients, and remove their sessions after the block."""
    allow_files(2 * load.publishers + 100)
    name = load.name or f"e2e{os.urandom(3).hex()}"
    filters = _filters(load, name)
    is_clean = load.pattern != "persistent"

    async def subscriber(client_id: str) -> Client:
        clean = is_clean and load.pattern != "fan-in"
        return await answering_client(
            load.host, load.subscribe_port, client_id, filters[client_id], qos=load.qos, clean=clean
        )

    async def publisher(number: int) -> Publisher:
        client = await answering_client(load.host, load.publish_port, f"to{name}n{number}", clean=is_clean)
        return Publisher(client, number, f"{load.tree or name}/{number}", load)

    subscribers = await _gather(map(subscriber, filters))
    traffic = Traffic(await _gather(map(publisher, range(load.publishers))), load)
    for client in subscribers:
        client.on_message = traffic.delivered
    yield traffic
    for client in (*subscribers, *(publisher.client for publisher in traffic.publishers)):
        client.close()
    kept = [*filters, *(f"to{name}n{number}" for number in range(0 if is_clean else load.publishers))]
    await _gather(forget_session(load.host, load.subscribe_port, client_id) for client_id in kept)


def _filters(load: DeliveriesLoad, name: str) -> dict[str, str]:
    """Each subscriber's filter, by client id."""
    tree = load.tree or name
    if load.pattern == "none":
        return {}
    if load.pattern == "fan-in":
        return {f"{APPLICATION_PREFIX}{name}": f"{tree}/+"}
    if load.pattern == "shared":
        return {f"{name}n{number}": f"$share/g/{tree}/+" for number in range(_SHARE_MEMBERS)}
    return {f"{name}n{number}": f"{tree}/{number}" for number in range(load.publishers)}


async def observe(traffic: Traffic, load: DeliveriesLoad, requests: Requests = Counter) -> Measured:
    """Warm up, measure, and wait for the last messages."""
    await traffic.run(load.warm_up)
    requests_before = await asyncio.to_thread(requests)
    before = {name: tree_cpu_seconds(pid) for name, pid in load.processes.items()}
    traffic.latencies.clear()
    began_at = time.perf_counter()
    await traffic.run(load.seconds)
    messages, seconds = len(traffic.latencies), time.perf_counter() - began_at
    cpu = {name: tree_cpu_seconds(pid) - before[name] for name, pid in load.processes.items()}
    served = await asyncio.to_thread(requests) - requests_before
    await traffic.drain()
    latencies = {f"p{percent}": percentile(traffic.latencies, percent) for percent in (50, 99)}
    return {
        "messages": messages,
        "seconds": seconds,
        "missing": traffic.missing,
        "cpu": cpu,
        "requests": dict(served),
        **latencies,
    }


async def _gather[Item](steps: Iterable[Awaitable[Item]]) -> list[Item]:
    """The results in order; a burst of connects would overflow the broker's accept queue."""
    slots = asyncio.Semaphore(_CONNECTING)

    async def limited(step: Awaitable[Item]) -> Item:
        async with slots:
            return await step

    return await asyncio.gather(*map(limited, steps))


if __name__ == "__main__":
    main(DeliveriesLoad, measure)
