"""Compares a record's position with offsets that differ in each generation."""

from collections.abc import Mapping

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias


def has_reached(offsets: Mapping[int, int], partition: str = "partition") -> Column:
    """Whether `offset` is at least that of its partition, which is given as SQL. True for a partition without one.

    As text, it takes one call to the JVM for any number of partitions. As an array, it leaves the generated code
    unchanged, so Spark compiles nothing.
    """
    listed = ", ".join(f"{offsets.get(number, 0)}L" for number in range(max(offsets, default=0) + 1))
    return F.expr(f"offset >= coalesce(get(array({listed}), {partition}), 0L)")
