"""Lets a running successor skip what its predecessor has routed while it was starting.

On a busy machine that start takes many seconds. Routing their messages again would be most of the cost of a rollover.
A query's start offsets are fixed, so the skip is a filter on a broadcast array, which the driver keeps raising. Only
tasks in the driver's JVM share that array, so the router uses it in local mode alone.

The array only ever holds proven offsets, so any value that a task sees is safe (generations.py).
"""

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from routing.shared_array import SharedArray
from routing.supervision.generations import SourceOffsets
from sluicemq.formats.message_table import PROBE_KEY


class SkippedOffsets:
    """For each partition of `tbmq.msg.all`, the offset before which one query need not route."""

    def __init__(self, spark: SparkSession, partitions: int) -> None:
        self._offsets = SharedArray(spark, partitions)
        self._partitions = partitions

    def advance(self, proven: SourceOffsets) -> None:
        """Skip all before these offsets, which must be routed to every topic that the query writes to."""
        for partition, offset in proven.items():
            if partition < self._partitions:
                self._offsets.values.set(partition, offset)

    def drop_skipped(self, records: DataFrame) -> DataFrame:
        """Filter records of `tbmq.msg.all`. Probes and fences stay: they show how far the query is, or stop it."""
        partition = records["partition"]
        first = self._offsets.call("get", partition, is_pure=True)
        is_new = F.when(partition < self._partitions, F.col("offset") >= first).otherwise(True)
        return records.where(is_new | (F.col("key") == F.lit(PROBE_KEY.encode())))
