"""Retained messages: what each costs the broker in memory, and how long a filter that matches none of them takes."""

import asyncio
import itertools
import os
import time
from dataclasses import dataclass

from bench.load import packets
from bench.load.client import Client, open_client
from bench.load.process import Measured, main
from bench.processes import resident_bytes

_WINDOW = 500  # publishes that wait for their acknowledgement
_SUBACK_BYTES = 5


@dataclass(frozen=True)
class RetainedLoad:
    """The generator's arguments."""

    host: str
    port: int
    pid: int
    """The broker's process, whose memory counts."""
    messages: int = 100_000
    payload: int = 64
    """Bytes of each."""
    subscribes: int = 400
    warm_up: int = 20
    settle: float = 2.0
    """Seconds of quiet before memory is read."""


async def measure(load: RetainedLoad) -> Measured:
    """Retain the messages, subscribe to filters that match none and then to all, and finally delete them.

    Returns:
        The broker's memory growth, the seconds to retain all, SUBACK latencies, the same for filters whose every level
        occurs in some topic, and the seconds to deliver all to one subscriber.
    """
    root = f"bench/retained/{os.getpid()}"
    topics = [f"{root}/{number % 100}/sensor-{number}/value" for number in range(load.messages)]
    publisher = await open_client(load.host, load.port, f"retained-{os.getpid()}")
    await asyncio.sleep(load.settle)
    before = resident_bytes(load.pid)
    began_at = time.monotonic()
    await _publish(publisher, topics, bytes(load.payload))
    elapsed = time.monotonic() - began_at
    await asyncio.sleep(load.settle)
    memory = resident_bytes(load.pid) - before
    subscriber = await open_client(load.host, load.port, f"matches-none-{os.getpid()}")
    latencies = await _subscribe(subscriber, load, f"{root}/+/+/none-")
    # Put each name at the same depth under another root, so that level names alone cannot rule out a filter.
    beside = [f"{root}-beside/0/sensor/walked-{number}" for number in range(load.warm_up + load.subscribes)]
    await _publish(publisher, beside, bytes(load.payload))
    walked = await _subscribe(subscriber, load, f"{root}/+/+/walked-")
    all_of_them = await open_client(load.host, load.port, f"matches-all-{os.getpid()}")
    sizes = sum(len(packets.publish(topic, bytes(load.payload), qos=0)) for topic in topics)
    asked_at = time.perf_counter()
    all_of_them.write(packets.subscribe(f"{root}/#", qos=0))
    await all_of_them.received_bytes(all_of_them.received + _SUBACK_BYTES + sizes, 120.0)
    to_one = time.perf_counter() - asked_at
    all_of_them.close()
    await _publish(publisher, topics + beside, b"")
    for client in (publisher, subscriber):
        client.close()
    await asyncio.sleep(0.1)
    return {
        "messages": load.messages,
        "bytes": memory,
        "seconds": elapsed,
        "latencies": latencies,
        "walked": walked,
        "to_one": to_one,
    }


async def _subscribe(client: Client, load: RetainedLoad, filter: str) -> list[float]:
    """Subscribe to filters that match nothing, one after the other; returns how long each took."""
    latencies = []
    for number in range(load.warm_up + load.subscribes):
        asked_at = time.perf_counter()
        await client.subscribed(f"{filter}{number}", 1, number + 1)
        latencies.append(time.perf_counter() - asked_at)
    return latencies[load.warm_up :]


async def _publish(client: Client, topics: list[str], payload: bytes) -> None:
    """Retain at QoS 1, a window at a time."""
    ids = itertools.count()
    for begin in range(0, len(topics), _WINDOW):
        window = topics[begin : begin + _WINDOW]
        wanted = client.received + packets.PUBACK_BYTES * len(window)
        publishes = [packets.publish(topic, payload, next(ids) % 65_535 + 1, retain=True) for topic in window]
        client.write(b"".join(publishes))
        await client.received_bytes(wanted)


if __name__ == "__main__":
    main(RetainedLoad, measure)
