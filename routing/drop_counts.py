"""Counts the records that the router drops, in local mode.

Spark reports observed metrics and accumulators when a batch or a task completes, which none does with seamless
rollovers. So tasks count in an array that the driver reads. A plan has such a filter only while a target is missing,
or after Kafka has rejected a record.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from prometheus_client.core import CounterMetricFamily, Metric
from prometheus_client.registry import Collector
from py4j.protocol import Py4JError  # type: ignore[import-untyped]
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from routing.shared_array import SharedArray
from routing.transforms.drops import REASONS


class DropCounts(Collector):
    """The drops of all of one driver's queries. A record that is routed again counts again."""

    def __init__(self, spark: SparkSession) -> None:
        self._spark = spark
        self._array: SharedArray | None = None
        self._counts = [0] * len(REASONS)

    def keep(self, rows: DataFrame, condition: Column, reason: str) -> DataFrame:
        """A `Keep` that counts."""
        self._array = self._array or SharedArray(self._spark, len(REASONS))
        count = self._array.call("incrementAndGet", F.lit(REASONS.index(reason)), is_pure=False)
        return rows.where(F.when(condition, True).otherwise(count < 0))

    def collect(self) -> Iterator[Metric]:
        """The counts by reason; the last known ones if the JVM is gone."""
        if self._array is not None:
            with suppress(Py4JError, ConnectionError, EOFError):
                self._counts = [self._array.values.get(at) for at in range(len(REASONS))]
        family = CounterMetricFamily(
            "sluicemq_router_dropped_records", "Records that were not written, by reason.", labels=["reason"]
        )
        for reason, count in zip(REASONS, self._counts, strict=True):
            family.add_metric([reason], count)
        yield family
