"""Lets a running successor skip what its predecessor has routed while it was starting.

On a busy machine that start takes many seconds. Routing their messages again would be most of the cost of a rollover.
A query's start offsets are fixed, so the skip is a filter on a broadcast array, which the driver keeps raising. Only
tasks in the driver's JVM share that array, so the router uses it in local mode alone.

The array only ever holds proven offsets, so any value that a task sees is safe (generations.py).
"""

from __future__ import annotations

from typing import Any

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from routing.hooks.analysis import column, expression_of, sequence
from routing.supervision.generations import SourceOffsets
from sluicemq.formats.message_table import PROBE_KEY


class SkippedOffsets:
    """For each partition of `tbmq.msg.all`, the offset before which one query need not route."""

    def __init__(self, spark: SparkSession, partitions: int) -> None:
        self._spark, self._partitions = spark, partitions
        context: Any = spark.sparkContext
        self._jvm = context._jvm
        self._offsets = self._jvm.java.util.concurrent.atomic.AtomicLongArray(partitions)
        self._broadcast = context._jsc.broadcast(self._offsets)

    def advance(self, proven: SourceOffsets) -> None:
        """Skip all before these offsets, which must be routed to every topic that the query writes to."""
        for partition, offset in proven.items():
            if partition < self._partitions:
                self._offsets.set(partition, offset)

    def drop_skipped(self, records: DataFrame) -> DataFrame:
        """Filter records of `tbmq.msg.all`. Probes and fences stay: they show how far the query is, or stop it."""
        spark, sql = self._spark, self._jvm.org.apache.spark.sql

        def call(target: Any, method: str, returns: Any, *arguments: Any) -> Any:
            invoke = sql.catalyst.expressions.objects.Invoke
            # No declared input types; propagates null, never returns null, is deterministic.
            return invoke(
                target, method, returns, sequence(spark, arguments), sequence(spark, ()), True, False, True
            )

        broadcast = sql.catalyst.expressions.Literal.fromObject(self._broadcast)
        offsets = call(broadcast, "value", sql.types.ObjectType(self._offsets.getClass()))
        partition = records["partition"]
        first = column(
            spark, call(offsets, "get", sql.types.DataTypes.LongType, expression_of(spark, partition))
        )
        is_new = F.when(partition < self._partitions, F.col("offset") >= first).otherwise(True)
        return records.where(is_new | (F.col("key") == F.lit(PROBE_KEY.encode())))
