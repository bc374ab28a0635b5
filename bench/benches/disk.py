"""The bytes that Kafka keeps for a message on each path, without and with compression."""

import asyncio
import json
import random
import time
from collections import Counter
from pathlib import Path

import uvloop

from admin.stack.embedded import Stack, StackOptions, embedded_stack
from admin.stack.kafka import running_kafka
from bench.environment import Environment
from bench.figures import Figure, Result
from bench.load.churn import answer
from bench.processes import tree_cpu_seconds
from edge.client import Client
from edge.mqtt.packets import Connect, Subscription
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.contracts.topic_overrides import holds_messages
from sluicemq.kafka_io import KafkaConnection

_PATHS = {
    "clean": "clean session",
    "device": "DEVICE",
    "app": "APPLICATION",
    "edge": "DEVICE, both at an edge",
}
"""By the subscriber's client id."""
_RATE, _ROLLOVER_SECONDS = 1_000, 10


def measure_disk(environment: Environment) -> Result:
    """Bytes in Kafka for each message, and the CPU that compression takes."""
    plain, compressed = (_measure(environment, codec) for codec in ("none", "lz4"))
    figures = [
        Figure(name, value, unit, peers={"lz4": compressed[name, unit]})
        for (name, unit), value in plain.items()
    ]
    return Result("disk", f"{_RATE:,} JSON readings of 100 B a second, QoS 1, one subscriber", figures)


def _measure(environment: Environment, codec: str) -> dict[tuple[str, str], float]:
    folder = environment.folder / f"disk-{codec}"
    with running_kafka(folder / "kafka") as (broker, supervisor):
        (properties := folder / "client.properties").write_text(f"compression.type={codec}")
        options = StackOptions(
            folder / "data",
            edges=1,
            partitions=1,
            batch_seconds=_ROLLOVER_SECONDS,
            kafka=KafkaConnection.load(broker.bootstrap, properties if codec != "none" else None),
            gateway_settings={"SLUICEMQ_APPLICATION_CLIENTS": "app"},
        )
        with embedded_stack(options) as stack:
            pids = [supervisor.pid("kafka"), *map(stack.pid, stack.supervisor.names)]
            return uvloop.run(
                _on_each_path(stack, broker.data / "log", pids, round(10_000 * environment.scale))
            )


async def _on_each_path(stack: Stack, log: Path, pids: list[int], count: int) -> dict[tuple[str, str], float]:
    arrived = asyncio.Semaphore(0)
    publishers: dict[str, Client] = {}

    async def connect(node: int, client_id: str) -> Client:
        packet = Connect(client_id, ProtocolVersion.V3_1_1, client_id == "clean", keep_alive=0)
        return await Client.connect(
            stack.mqtt[node].host, stack.mqtt[node].port, packet, lambda _: arrived.release()
        )

    async def send(path: str) -> None:
        began_at = time.monotonic()
        for number in range(count):
            publishers[path].publish(f"site/{path}/{number % 100}", _reading(), 1)
            await asyncio.sleep(began_at + number / _RATE - time.monotonic())
        for _ in range(count):
            await answer(arrived.acquire())

    for path in _PATHS:
        subscriber = await connect(2 if path == "edge" else 1, path)
        await subscriber.subscribe(Subscription(f"site/{path}/+", 1))
        publishers[path] = await connect(2 if path == "edge" else 0, f"to-{path}")
    for path in _PATHS:  # until the JVMs are warm, and the router's table has the subscriptions
        await send(path)
    found: dict[tuple[str, str], float] = {}
    for path, name in _PATHS.items():
        sizes, cpu = _sizes(log), sum(map(tree_cpu_seconds, pids))
        await send(path)
        found |= {
            (f"{name}: {kept}", "B"): (size - sizes[kept]) / count for kept, size in _sizes(log).items()
        }
        found[f"{name}: CPU", "µs"] = 1e6 * (sum(map(tree_cpu_seconds, pids)) - cpu) / count
    return found


def _reading() -> bytes:
    dice = random.SystemRandom()
    values = {name: round(dice.uniform(10, 99), 2) for name in ("temperature", "humidity", "battery")}
    return (
        json.dumps({"id": dice.randbytes(4).hex(), "at": time.time_ns() // 10**6, **values})
        .encode()
        .ljust(100)
    )


def _sizes(log: Path) -> Counter[str]:
    found = Counter[str]()
    for segment in log.glob("tbmq.*/*.log"):
        is_kept = holds_messages(segment.parent.name.rpartition("-")[0])
        found["for the retention" if is_kept else "for hours"] += segment.stat().st_size
    return found
