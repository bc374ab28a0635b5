"""Metrics of the last batch of Spark streaming queries, read at scrape time."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, override

from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector


class LastBatchCollector(Collector):
    """Collects the duration and row count of each query's last batch."""

    def __init__(
        self,
        prefix: str,
        last_progress: Mapping[tuple[str, ...], Callable[[], Mapping[str, Any] | None]],
        labels: Sequence[str] = (),
    ) -> None:
        """Create the collector.

        Args:
            prefix: The prefix of the metric names.
            last_progress: Each query's `lastProgress`, by label values. It returns None before the first batch
                completes, or if Spark is unavailable.
            labels: The label names that distinguish the queries.
        """
        self._prefix = prefix
        self._last_progress = last_progress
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
        for values, last_progress in self._last_progress.items():
            if (progress := last_progress()) is None:
                continue
            took_ms = float(progress.get("durationMs", {}).get("triggerExecution", 0))
            seconds.add_metric(values, took_ms / 1_000)
            rows.add_metric(values, float(progress.get("numInputRows") or 0))
        yield seconds
        yield rows
