"""The router with millions of routes: load time and memory."""

import itertools
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median

import psutil

from admin.stack.data_folder import DataFolder
from admin.stack.kafka import running_kafka
from admin.stack.router import router_part
from admin.stack.supervisor import Supervisor
from bench.environment import Environment
from bench.figures import Figure, Result
from bench.jvm import live_heap_bytes
from bench.rollovers import RolloverWatch
from bench.routed_stream import FILTER, RoutedStream
from bench.routes import NODE, mixed_filters, write_routes
from bench.stacks import PARTITIONS, create_shared_topics, with_memory
from sluicemq.contracts.kafka_topics import KafkaTopics

_MIB = 2**20
_SECONDS_TO_ROUTE = 420.0
"""Without a local snapshot, the router first reads the whole log twice."""
_SECONDS_AFTER = 6.0
"""The wait after the last rollover, for the old generation's memory to be freed."""


@dataclass(frozen=True)
class Size:
    """A table size and the router's settings for it."""

    routes: int
    memory: str
    batch_seconds: int
    rollovers: int
    timeout: float
    """The timeout for a rollover, in seconds from the start of the next generation."""
    needs: int
    """GiB that have to be free: the heap, the JVM's other memory, readers of the table, Kafka."""


MILLIONS = {
    1: Size(1_000_000, "2g", 25, 2, 20.0, 4),
    # During a rollover the heap holds two tables and the input rows of the second.
    10: Size(10_000_000, "12g", 90, 1, 150.0, 17),
}
"""By millions of routes."""


@dataclass(frozen=True)
class Measured:
    """The results for one size."""

    size: Size
    routes: int
    cold: float
    """Seconds from the router's start to the first message, without a local snapshot."""
    warm: float
    """The same with one."""
    builds: list[float]
    """Of each rollover: seconds from the next generation's start until it routes."""
    heap: int | None
    """The live heap with one table."""


def measure_routes(environment: Environment) -> Result:
    """One or ten million routes (--millions): table build time and the driver's heap."""
    result = Result("routes", "The router's table of a million routes and more")
    for millions in environment.millions:
        size = MILLIONS[millions]
        _require_memory(size)
        routes = int(size.routes * environment.scale)
        result.figures += _figures(
            _measure(environment, size, routes, environment.folder / f"routes-{millions}")
        )
    return result


def _require_memory(size: Size) -> None:
    """Fail early, because the OOM killer might choose an unrelated process."""
    free = psutil.virtual_memory().available / 2**30
    if free < size.needs:
        raise RuntimeError(
            f"{size.routes:,} routes need {size.needs} GiB of free memory, but only {free:.0f} are available"
        )


def _figures(measured: Measured) -> list[Figure]:
    routes = f"{measured.routes:,} routes"
    bytes_each = (measured.heap or 0) / measured.routes
    return [
        Figure(
            f"start to first message, {routes}",
            measured.warm,
            "s",
            note=f"{measured.cold:.0f} s without a local snapshot",
        ),
        Figure(
            f"startup of the next generation, {routes}",
            median(measured.builds) if measured.builds else None,
            "s",
            note="planning, reading the table, broadcasting it; the one before routes meanwhile",
        ),
        Figure(
            f"live heap, {routes}",
            None if measured.heap is None else measured.heap / _MIB,
            "MiB",
            note=f"after a collection, one table; the heap is {measured.size.memory}",
        ),
        Figure(f"live heap per route, {routes}", bytes_each or None, "B"),
    ]


def _measure(environment: Environment, size: Size, routes: int, folder: Path) -> Measured:
    with running_kafka(folder / "kafka") as (broker, _):
        create_shared_topics(broker.bootstrap, KafkaTopics())
        environment.notify(f"writing {routes:,} routes")
        began_at = time.monotonic()
        filters = itertools.chain([FILTER], mixed_filters(routes - 1))
        write_routes(broker.bootstrap, filters)
        environment.notify(f"written in {time.monotonic() - began_at:.0f} s; starting the router")
        run = _Run(environment, size, routes, DataFolder(folder / "stack", lock=-1), broker.bootstrap)
        with run.routing() as (stream, _):
            cold = run.seconds_to_route(stream)
        with run.routing() as (stream, supervisor):
            warm = run.seconds_to_route(stream)
            return run.watch_rollovers(stream, supervisor.pid("router"), cold, warm)


@dataclass(frozen=True)
class _Run:
    """A router on an existing table."""

    environment: Environment
    size: Size
    routes: int
    data: DataFolder
    kafka: str

    @contextmanager
    def routing(self) -> Iterator[tuple[RoutedStream, Supervisor]]:
        """Start the router, and messages for it."""
        options = ("--batch-seconds", str(self.size.batch_seconds))
        part = with_memory(router_part(self.data, self.kafka, PARTITIONS, options), self.size.memory)
        with (
            RoutedStream(self.kafka, KafkaTopics(), NODE) as stream,
            Supervisor(self.data.logs) as supervisor,
        ):
            supervisor.start(part)
            yield stream, supervisor

    def seconds_to_route(self, stream: RoutedStream) -> float:
        """How long it takes until something is routed."""
        began_at = time.monotonic()
        stream.wait_first(_SECONDS_TO_ROUTE)
        seconds = time.monotonic() - began_at
        self.environment.notify(f"the first message came after {seconds:.0f} s")
        return seconds

    def watch_rollovers(self, stream: RoutedStream, pid: int, cold: float, warm: float) -> Measured:
        """Wait for the rollovers, and measure during and after them."""
        watch = RolloverWatch(self.kafka)
        deadline = time.monotonic() + self.size.rollovers * (2 * self.size.batch_seconds + self.size.timeout)
        with watch.watching():
            # The generation before the first rollover answers, too.
            while len(stream.answered) <= self.size.rollovers and time.monotonic() < deadline:
                time.sleep(0.2)
            time.sleep(_SECONDS_AFTER)
        commits = watch.monotonic(time.time() - time.monotonic())
        routing_at = [stream.answered[number] for number in sorted(stream.answered)[1:]]
        builds = [at - max(commit for commit in commits if commit < at) for at in routing_at]
        heap = live_heap_bytes(pid)
        if heap is not None:  # The first collection triggers Spark's cleaner; the second frees the memory.
            time.sleep(_SECONDS_AFTER)
            heap = live_heap_bytes(pid)
        return Measured(self.size, self.routes, cold, warm, builds, heap)
