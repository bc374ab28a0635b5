"""Pairs of a QoS 1 publisher and a connected persistent subscriber, each pair on its own topic."""

import asyncio
import os
from dataclasses import dataclass

from bench.load import packets
from bench.load.burst import BurstSubscriber
from bench.load.client import Client, forget_session, open_client
from bench.load.process import Measured, main

PAIRS = 12
"""Divides evenly among two or six gateways, and spreads over the persisted log's partitions."""


@dataclass(frozen=True)
class PairsLoad:
    """Publishers take the ports in turn; each subscriber takes the port after its publisher's."""

    host: str
    ports: list[int]
    messages: int
    payload: int = 256


async def measure(load: PairsLoad) -> Measured:
    """Publish everything at once; fails unless all of it is delivered."""
    each = load.messages // PAIRS
    names = [f"pair-{os.getpid()}-{number}" for number in range(PAIRS)]

    async def connect_pair(number: int, name: str) -> tuple[Client, BurstSubscriber]:
        here, there = (load.ports[(number + step) % len(load.ports)] for step in (0, 1))
        subscriber = BurstSubscriber(name, load.payload, each)
        await subscriber.connect(load.host, there, name)
        await subscriber.subscribe(name)
        return await open_client(load.host, here, f"to-{name}"), subscriber

    pairs = await asyncio.gather(*(connect_pair(number, name) for number, name in enumerate(names)))
    for name, (publisher, _) in zip(names, pairs, strict=True):
        publisher.write(b"".join(packets.publish(name, bytes(load.payload), n + 1) for n in range(each)))
    await asyncio.gather(*(subscriber.complete for _, subscriber in pairs))
    for publisher, subscriber in pairs:
        publisher.close()
        subscriber.client.close()
    await asyncio.gather(*(forget_session(load.host, load.ports[0], name) for name in names))
    return {"messages": each * PAIRS}


if __name__ == "__main__":
    main(PairsLoad, measure)
