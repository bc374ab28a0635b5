"""Conditions on a record's position in its Kafka topic."""

from __future__ import annotations

from collections.abc import Mapping

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias


def before_offsets(ends: Mapping[int, int]) -> Column:
    """Whether a record (partition, offset) precedes its partition's end offset; false for an unlisted partition."""
    found = F.lit(False)
    for partition, end in sorted(ends.items()):
        found = found | ((F.col("partition") == partition) & (F.col("offset") < end))
    return found
