"""The metrics of a router's driver. Latency and backlog are measured by the coordinators' probes."""

import time
from collections.abc import Iterator

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from routing.supervision.drop_tally import DropTally
from routing.supervision.router_stats import FAILED, STANDBY, STOPPED, RouterStats
from routing.supervision.survey import Survey
from sluicemq.telemetry.registry import process_registry

PREFIX = "sluicemq_router_"
_SECONDS = (0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0)


class _StatsCollector(Collector):
    def __init__(self, stats: RouterStats) -> None:
        self._stats = stats

    def collect(self) -> Iterator[Metric]:
        stats = self._stats
        is_active = stats.is_active and stats.state not in (FAILED, STOPPED)
        yield GaugeMetricFamily(f"{PREFIX}active", "1 on the active router.", is_active)
        yield GaugeMetricFamily(
            f"{PREFIX}standby", "1 on a router that is ready to take over.", stats.state == STANDBY
        )
        yield CounterMetricFamily(f"{PREFIX}takeovers", "Takeovers from another router.", stats.takeovers)
        yield GaugeMetricFamily(
            f"{PREFIX}heap_ratio",
            "The heap that the route table should have, divided by the router's.",
            stats.heap_ratio,
        )
        yield GaugeMetricFamily(
            f"{PREFIX}out_of_memory",
            "1 from a lack of memory until a rollover succeeds.",
            stats.is_out_of_memory,
        )


class RouterMetrics:
    """The router's registry, updated by the supervisor."""

    def __init__(self, stats: RouterStats | None = None) -> None:
        registry = self.registry = process_registry("router")
        self._stats = stats or RouterStats()
        registry.register(_StatsCollector(self._stats))
        self.drops = DropTally()
        registry.register(self.drops)
        self.generation = _gauge(registry, "generation", "Number of the current generation.")
        self.generation_began = _gauge(
            registry, "generation_start_time_seconds", "Start of the current generation, in Unix time."
        )
        self._rollovers = Counter(
            "sluicemq_router_rollovers",
            "Rollovers by outcome: done, or deferred (behind, no gateway, or the successor failed).",
            ["outcome"],
            registry=registry,
        )
        for outcome in ("done", "deferred"):
            self._rollovers.labels(outcome)
        self._rollover_seconds = Histogram(
            "sluicemq_router_rollover_duration_seconds",
            "Time from the first marker of a rollover until the next generation runs alone.",
            buckets=_SECONDS,
            registry=registry,
        )
        self._marker_seconds = Histogram(
            "sluicemq_router_marker_latency_seconds",
            "Time for a generation's markers to reach every target topic.",
            buckets=_SECONDS,
            registry=registry,
        )
        self.queries = _counter(registry, "queries", "Queries started, including restarts and rollovers.")
        self.failures = _counter(registry, "query_failures", "Failed queries.")
        self.quarantines = _counter(
            registry, "quarantines", "Kafka topics quarantined because they were missing."
        )
        self.quarantined = _gauge(
            registry, "quarantined_topics", "Kafka topics that are skipped now: missing or unavailable."
        )
        self.missing = _gauge(registry, "missing_topics", "Target topics that do not exist.")
        self._routes = _gauge(registry, "table_routes", "Rows of the route table when this generation began.")
        self._shapes = _gauge(registry, "table_shapes", "Distinct filter shapes when this generation began.")
        self._version = Gauge(
            "sluicemq_router_table_version",
            "Offset of the subscription log up to which the table was read when this generation began.",
            ["partition"],
            registry=registry,
        )

    def began(self, generation: int) -> None:
        """Record the start of a generation's query."""
        self.generation.set(generation)
        self.generation_began.set(time.time())
        self.queries.inc()

    def surveyed(self, survey: Survey) -> None:
        """Record the table's size and version for the next plan."""
        self._stats.routes = survey.routes
        self._routes.set(survey.routes)
        self._shapes.set(len(survey.shapes))
        for partition, version in survey.versions.items():
            self._version.labels(partition).set(version)

    def proved(self, seconds: float) -> None:
        """Record how long a generation took to answer its markers."""
        self._marker_seconds.observe(seconds)

    def rolled_over(self, seconds: float | None) -> None:
        """Record a rollover's duration; None if it was deferred."""
        self._rollovers.labels("deferred" if seconds is None else "done").inc()
        if seconds is not None:
            self._rollover_seconds.observe(seconds)


def _gauge(registry: CollectorRegistry, name: str, help: str) -> Gauge:
    return Gauge(f"sluicemq_router_{name}", help, registry=registry)


def _counter(registry: CollectorRegistry, name: str, help: str) -> Counter:
    return Counter(f"sluicemq_router_{name}", help, registry=registry)
