"""Conditions on a record's position in its Kafka topic."""

from __future__ import annotations

from collections.abc import Mapping

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.formats.positions import LATEST, LogPosition


def before(position: LogPosition) -> Column:
    """Whether a record (partition, offset, timestamp) precedes a position; false for an unlisted partition."""
    if position.offsets is not None:
        return before_offsets(dict(position.offsets))
    if position.at_ms is not None:
        return F.col("timestamp") < F.timestamp_millis(F.lit(position.at_ms))
    return F.lit(position.end == LATEST)


def before_offsets(ends: Mapping[int, int]) -> Column:
    """Whether a record (partition, offset) precedes its partition's end offset; false for an unlisted partition."""
    found = F.lit(False)
    for partition, end in sorted(ends.items()):
        found = found | ((F.col("partition") == partition) & (F.col("offset") < end))
    return found
