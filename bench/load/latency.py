"""Latency: one publisher and one subscriber in one process, so that one clock times both ends.

Messages leave by a schedule, whether or not earlier ones have arrived (open loop): a broker that pauses is charged for
every message that it kept waiting.
"""

import asyncio
import os
import struct
import time
from dataclasses import dataclass, field

from bench.load import packets
from bench.load.client import Client, forget_session, open_client
from bench.load.process import Measured, main
from bench.processes import CpuMeter

_STAMP = struct.Struct(">Q")
_DRAIN_SECONDS = 20.0
"""Seconds to wait for the last messages; longer than any rollover."""


@dataclass(frozen=True)
class LatencyLoad:
    """The generator's arguments."""

    host: str
    publish_port: int
    subscribe_port: int
    seconds: float
    watch: dict[str, int] = field(default_factory=dict)
    rate: float = 200.0
    """Messages a second."""
    topics: int = 16
    """Enough to cover all partitions."""
    payload: int = 256
    warm_up: float = 3.0
    """Seconds whose messages do not count."""
    is_persistent: bool = False
    """Whether the subscriber's session is persistent."""


class Receiver:
    """Parses the subscriber's input: fixed-size frames whose payload starts with a sequence number."""

    def __init__(self, load: LatencyLoad) -> None:
        self._frame = len(packets.publish(topic_of(0), bytes(load.payload)))
        self._identifier = self._frame - load.payload - 2
        self._rest = b""
        self.arrived: dict[int, int] = {}
        """Number → nanoseconds of the monotonic clock."""
        self.repeated = 0
        self.disordered = 0
        self.newest: dict[int, int] = {}
        self._topics = load.topics
        self.client: Client | None = None

    def take(self, data: memoryview) -> None:
        """Parse received bytes and acknowledge each message."""
        now = time.monotonic_ns()
        whole = self._rest + bytes(data)
        frame, identifier = self._frame, self._identifier
        acknowledgements = b""
        end = len(whole) - len(whole) % frame
        for start in range(0, end, frame):
            place = start + identifier
            acknowledgements += b"\x40\x02" + whole[place : place + 2]
            self._note(_STAMP.unpack_from(whole, place + 2)[0], now)
        self._rest = whole[end:]
        if self.client and acknowledgements:
            self.client.write(acknowledgements)

    def _note(self, number: int, now: int) -> None:
        if number in self.arrived:
            self.repeated += 1
            return
        topic = number % self._topics
        if number < self.newest.get(topic, -1):
            self.disordered += 1
        self.newest[topic] = number
        self.arrived[number] = now


def topic_of(number: int) -> str:
    """The topic of a message; all are of one length."""
    return f"bench/latency/{number:04d}"


async def measure(load: LatencyLoad) -> Measured:
    """Publish at the rate for the given time, and return when each message was sent and how long it took."""
    receiver = Receiver(load)
    name = f"latency-sub-{os.getpid()}"
    subscriber = await open_client(
        load.host, load.subscribe_port, name, receiver.take, clean=not load.is_persistent
    )
    await subscriber.subscribed("bench/latency/+", 1)
    receiver.client = subscriber
    subscriber.hand_over()
    publisher = await open_client(load.host, load.publish_port, f"latency-pub-{os.getpid()}")
    publisher.received = 0

    sent: list[int] = []
    count = int((load.warm_up + load.seconds) * load.rate)
    first_counted = int(load.warm_up * load.rate)
    padding = bytes(load.payload - _STAMP.size)
    loop = asyncio.get_running_loop()
    meter = CpuMeter(load.watch | {"generator": os.getpid()})
    began_at = loop.time()
    for number in range(count):
        delay = began_at + number / load.rate - loop.time()
        if delay > 0:
            await asyncio.sleep(delay)
        # At 200/s the packet identifiers wrap after five minutes, long after they are free.
        packet = packets.publish(
            topic_of(number % load.topics), _STAMP.pack(number) + padding, number % 65_535 + 1
        )
        sent.append(time.monotonic_ns())
        publisher.write(packet)
    deadline = loop.time() + _DRAIN_SECONDS
    while len(receiver.arrived) < count and loop.time() < deadline:  # noqa: ASYNC110 - the end is no hot path
        await asyncio.sleep(0.05)
    cpu = meter.seconds()
    acknowledged = publisher.received // packets.PUBACK_BYTES
    publisher.close()
    subscriber.close()
    if load.is_persistent:
        await forget_session(load.host, load.subscribe_port, name)
    await asyncio.sleep(0.1)
    arrived = {n: at for n, at in receiver.arrived.items() if n >= first_counted}
    return {
        "samples": [[sent[n] / 1e9, (at - sent[n]) / 1e9] for n, at in sorted(arrived.items())],
        "sent": count,
        "acknowledged": acknowledged,
        "lost": count - len(receiver.arrived),
        "repeated": receiver.repeated,
        "disordered": receiver.disordered,
        "wall_minus_monotonic": time.time() - time.monotonic(),
        "latest_send": max((at - sent[0]) / 1e9 - n / load.rate for n, at in enumerate(sent)),
        "cpu": cpu,
    }


if __name__ == "__main__":
    main(LatencyLoad, measure)
