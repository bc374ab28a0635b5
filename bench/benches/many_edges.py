"""What idle edges cost a cluster (I28). The peer is the same stack before they join."""

import asyncio
import struct
import sys
import time
from collections import defaultdict
from contextlib import AsyncExitStack
from dataclasses import asdict, dataclass
from statistics import median

import uvloop

from admin.kafka_topics import topic_administration
from admin.stack.embedded import Stack, StackOptions, embedded_stack
from admin.stack.gateway import MqttAddress
from bench import light_edges
from bench.environment import Environment
from bench.figures import Figure, Result, at_least, at_most
from bench.load.process import ROOT
from bench.processes import tree_cpu_seconds
from bench.router_metrics import router_metrics
from bench.stacks import PARTITIONS
from bench.statistics import percentile
from edge.client import Client
from edge.mqtt.packets import Connect, Publish, Subscription
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.kafka_io.offsets import Offsets

_SOME, _MANY = 500, 2_000
_REAL_EDGES = 3
_KAFKA_HEAP_MIB = 2_048
_MINUTE = 60.0
"""Of a measurement, which so has each periodic report of each edge, and one proof."""
_SETTLE_SECONDS = 75.0
"""The first rollover after a join introduces the new downlinks."""
_PATIENCE = 600.0
_PING_SECONDS = 0.1
_CREATED_AT_ONCE = 50
_ALONE = "without them"
_TIME = struct.Struct("d")


@dataclass(frozen=True)
class _Minute:
    median_ms: float
    p99_ms: float
    missing: int
    cores: dict[str, float]
    retained_writes: int
    rollovers: float

    @property
    def all_cores(self) -> float:
        return sum(self.cores.values())


class _Cluster:
    """A stack, a bystander who sends ten messages a second from a real edge to a gateway, and the light edges."""

    def __init__(self, stack: Stack, resources: AsyncExitStack) -> None:
        self.edges = 0
        self.seen: defaultdict[str, set[str]] = defaultdict(set)
        """The light edges by what they have reported."""
        self._stack, self._resources = stack, resources
        self._unanswered: set[float] = set()
        self._delays: dict[float, float] = {}

    async def start(self) -> None:
        self._reader = await self._connect(self._stack.mqtt[0], "reader")
        self._writer = await self._connect(self._stack.mqtt[-1], "writer")
        await self._reader.subscribe(Subscription("ping", 0))
        self._resources.callback(asyncio.create_task(self._ping()).cancel)

    async def grow(self, edges: int) -> None:
        """Add light edges up to this number, and wait until they have subscribed."""
        await asyncio.to_thread(self._create_topics, range(self.edges, edges))
        command = [sys.executable, "-m", light_edges.__name__, self._stack.kafka, str(self.edges), str(edges)]
        process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE, cwd=ROOT)
        self._resources.push_async_callback(process.wait)
        self._resources.callback(process.kill)
        self._resources.callback(asyncio.create_task(self._follow(process)).cancel)
        self.edges = edges
        await self._await_all(light_edges.SUBSCRIBED)

    async def served(self) -> int:
        """Publish to each light edge. Returns how many get their message, and have never lost their lease."""
        self.seen[light_edges.DELIVERED].clear()
        for node in map(light_edges.node_id, range(self.edges)):
            await self._reader.publish(light_edges.topic_of(node), b"command", 1)
        await self._await_all(light_edges.DELIVERED)
        return len(self.seen[light_edges.DELIVERED] - self.seen[light_edges.EXPIRED])

    async def minute(self) -> _Minute:
        """Measure, with a new subscription so that the router rolls over."""
        await self._reader.subscribe(Subscription(f"new/{self.edges}", 0))
        cpu, retained, rollovers = await asyncio.to_thread(self._totals)
        began_at = time.perf_counter()
        await asyncio.sleep(_MINUTE)
        ended_at = time.perf_counter()
        cpu_after, retained_after, _ = await asyncio.to_thread(self._totals)
        await asyncio.sleep(_MINUTE / 2)  # for late messages, and a rollover that began in that minute
        *_, rollovers_after = await asyncio.to_thread(self._totals)
        delays = [1_000 * delay for sent_at, delay in self._delays.items() if began_at <= sent_at < ended_at]
        return _Minute(
            median(delays),
            percentile(delays, 99),
            sum(sent_at < ended_at for sent_at in self._unanswered),
            {part: (cpu_after[part] - cpu[part]) / _MINUTE for part in cpu},
            retained_after - retained,
            rollovers_after - rollovers,
        )

    def _totals(self) -> tuple[dict[str, float], int, float]:
        stack = self._stack
        cpu = {part: tree_cpu_seconds(stack.pid(part)) for part in stack.supervisor.names}
        retained = sum(Offsets(stack.kafka, committed=False).ends(stack.topics.retained).values())
        return cpu, retained, router_metrics(stack.metrics["router"])["rollover_duration_seconds_count"]

    def _create_topics(self, numbers: range) -> None:
        with topic_administration(self._stack.kafka) as administration:
            for first in range(0, len(numbers), _CREATED_AT_ONCE):
                nodes = map(light_edges.node_id, numbers[first : first + _CREATED_AT_ONCE])
                administration.create([topic for node in nodes for topic in self._stack.topics.of_edge(node)])

    async def _await_all(self, event: str) -> None:
        deadline = time.monotonic() + _PATIENCE
        while len(self.seen[event]) < self.edges and time.monotonic() < deadline:  # noqa: ASYNC110 - it has a deadline
            await asyncio.sleep(1)

    async def _follow(self, process: asyncio.subprocess.Process) -> None:
        assert process.stdout is not None  # noqa: S101 - it has a pipe
        async for line in process.stdout:
            event, _, node = line.decode().strip().partition(" ")
            self.seen[event].add(node)

    async def _connect(self, address: MqttAddress, name: str) -> Client:
        packet = Connect(name, ProtocolVersion.V5, keep_alive=0)
        client = await Client.connect(address.host, address.port, packet, self._take)
        self._resources.callback(client.drop)
        return client

    async def _ping(self) -> None:
        while True:
            self._unanswered.add(sent_at := time.perf_counter())
            await self._writer.publish("ping", _TIME.pack(sent_at), 0)
            await asyncio.sleep(_PING_SECONDS)

    def _take(self, message: Publish) -> None:
        [sent_at] = _TIME.unpack(message.payload)
        self._unanswered.discard(sent_at)
        self._delays[sent_at] = time.perf_counter() - sent_at


def measure_many_edges(environment: Environment) -> Result:
    """The delay of a bystander's messages and the stack's CPU, beside 500 and 2,000 idle edges."""
    options = StackOptions(
        environment.folder / "many-edges",
        edges=_REAL_EDGES,
        partitions=PARTITIONS,
        kafka_heap=_KAFKA_HEAP_MIB,
    )
    with embedded_stack(options) as stack:
        stack.wait_ready("sink")
        return uvloop.run(_measure(environment, stack))


async def _measure(environment: Environment, stack: Stack) -> Result:
    result = Result(
        "many-edges", f"Idle edges beside two gateways and {_REAL_EDGES} edges that are processes"
    )
    async with AsyncExitStack() as resources:
        cluster = _Cluster(stack, resources)
        await cluster.start()
        environment.notify("warming up, and measuring without them")
        await asyncio.sleep(_SETTLE_SECONDS)
        alone = await cluster.minute()
        result.details[_ALONE] = asdict(alone)
        for size in (_SOME, _MANY):
            edges = max(cluster.edges + 1, round(size * environment.scale))
            environment.notify(f"{edges:,} edges join")
            await cluster.grow(edges)
            await asyncio.sleep(_SETTLE_SECONDS)
            minute = await cluster.minute()
            result.details[f"{edges} edges"] = asdict(minute)
            result.figures += _figures(edges, await cluster.served(), minute, alone, is_many=size == _MANY)
    return result


def _figures(edges: int, served: int, minute: _Minute, alone: _Minute, *, is_many: bool) -> list[Figure]:
    """Many edges need only work. Fewer must also be cheap."""
    name = f"{edges:,} edges:"
    writes = (minute.retained_writes - alone.retained_writes) / edges
    largest = sorted(minute.cores.items(), key=lambda item: -item[1])[:4]
    return [
        Figure(f"{name} served", served, "edges", at_least(edges)),
        Figure(f"{name} rollovers", minute.rollovers, "", at_least(1)),
        Figure(f"{name} missing messages", minute.missing, "", at_most(0)),
        Figure(f"{name} retained writes of each", writes, "a minute", at_most(6), note="with commit markers"),
        Figure(
            f"{name} median delay",
            minute.median_ms,
            "ms",
            None if is_many else at_most(1.5 * alone.median_ms),
            {_ALONE: alone.median_ms},
        ),
        Figure(f"{name} p99 delay", minute.p99_ms, "ms", at_most(1_000), {_ALONE: alone.p99_ms}),
        Figure(
            f"{name} the stack's CPU",
            minute.all_cores,
            "cores",
            None if is_many else at_most(alone.all_cores + 0.4),
            {_ALONE: alone.all_cores},
            ", ".join(f"{part} {cores:.2f}" for part, cores in largest),
        ),
    ]
