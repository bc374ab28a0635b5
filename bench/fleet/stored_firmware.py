"""One chunk of firmware for a large fleet that is offline, of which a sample then wakes up."""

import asyncio
import time
from contextlib import closing
from pathlib import Path
from typing import Any

import redis
import uvloop

from bench.figures import Figure, at_most
from bench.fleet.backend import Backend
from bench.fleet.brokers import StackBroker
from bench.fleet.bystander import running_bystander
from bench.fleet.devices import Fleet
from bench.fleet.options import Variant
from bench.fleet.phases import CHUNK_BYTES, FLEET
from bench.fleet.retrying import Retries
from bench.fleet.stored import store_fleet
from bench.fleet.waiting import until

_SAMPLE = 200
_SETTLE_SECONDS = 60.0  # the coordinators load the retained statuses, and prune their pending routes
_MIB = 1 << 20


def measure_stored_firmware(folder: Path, stored: int, limit: float) -> list[Figure]:
    """Store so many devices, and start a stack that is sized for them. Each step may take `limit` seconds."""
    store_fleet(folder, FLEET, stored)
    broker = StackBroker(folder, Variant(), (), stored)
    try:
        broker.start()
        with redis.Redis.from_url(broker.stack.store or "") as store:
            return uvloop.run(_run(broker, store, stored, limit))
    finally:
        broker.stop()


async def _run(broker: StackBroker, store: Any, stored: int, limit: float) -> list[Figure]:
    def sizes() -> tuple[int, int]:
        segments = broker.stack.data.glob("kafka/**/*.msg.persisted-*/*.log")
        return sum(segment.stat().st_size for segment in segments), store.info("memory")["used_memory"]

    title, size = f"256 KiB for {stored:,} stored devices", min(_SAMPLE, stored)
    await asyncio.sleep(_SETTLE_SECONDS)
    async with running_bystander(broker.listeners, is_persistent=True) as bystander:
        with closing(Fleet(FLEET, size, broker.listeners, Retries(), (stored - size) // 2)) as sample:
            backend = Backend(sample)
            backend.start()
            await until(lambda: backend.is_subscribed, limit)
            await bystander.experience()
            before, began_at = sizes(), time.monotonic()
            key = backend.broadcast(CHUNK_BYTES)
            is_stored = await until(lambda: store.dbsize() >= stored, limit)  # a key for each queue
            stored_at, after, felt = time.monotonic(), sizes(), await bystander.experience()
            sample.arrive_within(1)
            await until(lambda: len(sample.receivers[key]) == size, limit)
            backend.stop()
            return [
                Figure(f"{title}: stored", stored_at - began_at if is_stored else None, "s", at_most(limit)),
                Figure(f"{title}: the persisted log", (after[0] - before[0]) / _MIB, "MiB"),
                Figure(f"{title}: the store's memory", (after[1] - before[1]) / _MIB, "MiB"),
                Figure(f"{title}: a persistent bystander's longest wait", felt.longest, "s"),
                Figure(f"{title}: {size} wake up and get it", time.monotonic() - stored_at, "s"),
                Figure(f"{title}: missing among those", size - len(sample.receivers[key]), "", at_most(0)),
            ]
