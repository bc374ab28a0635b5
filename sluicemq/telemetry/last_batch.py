"""Metrics of the last batch of Spark streaming queries, read at scrape time."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, override

from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from sluicemq.telemetry.jvm_signals import JVM_ERRORS


class LastBatchCollector(Collector):
    """Collects the duration and row count of each query's last batch."""

    def __init__(
        self, prefix: str, supervisors: Mapping[tuple[str, ...], Any], labels: Sequence[str] = ()
    ) -> None:
        """Create the collector.

        Args:
            prefix: The prefix of the metric names.
            supervisors: By label values. Each has its current `query`, or None.
            labels: The label names that distinguish the queries.
        """
        self._prefix = prefix
        self._supervisors = supervisors
        self._labels = labels

    def describe(self) -> Iterable[Metric]:
        """Nothing, so that registering does not query Spark."""
        return []

    @override
    def collect(self) -> Iterator[Metric]:
        seconds = GaugeMetricFamily(
            f"{self._prefix}last_batch_duration_seconds",
            "Duration of the last completed batch.",
            labels=self._labels,
        )
        rows = GaugeMetricFamily(
            f"{self._prefix}last_batch_rows",
            "Records read by the last completed batch.",
            labels=self._labels,
        )
        for values, supervisor in self._supervisors.items():
            if (progress := _last_progress(supervisor.query)) is None:
                continue
            took_ms = float(progress.get("durationMs", {}).get("triggerExecution", 0))
            seconds.add_metric(values, took_ms / 1_000)
            rows.add_metric(values, float(progress.get("numInputRows") or 0))
        yield seconds
        yield rows


def _last_progress(query: Any) -> dict[str, Any] | None:
    """None without a query, before its first batch completes, or if the JVM is gone."""
    with suppress(*JVM_ERRORS):
        found = query.lastProgress if query is not None else None
        return None if found is None else dict(found)
    return None
