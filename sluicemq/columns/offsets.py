"""Conditions on a record's position in its Kafka topic."""

from __future__ import annotations

from collections.abc import Mapping

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.formats.moments import LATEST, Moment


def before(moment: Moment) -> Column:
    """Whether a record (partition, offset, timestamp) precedes a position; false for an unlisted partition."""
    if moment.offsets is not None:
        return before_offsets(dict(moment.offsets))
    if moment.at_ms is not None:
        return F.col("timestamp") < F.timestamp_millis(F.lit(moment.at_ms))
    return F.lit(moment.end == LATEST)


def before_offsets(ends: Mapping[int, int]) -> Column:
    """Whether a record (partition, offset) precedes its partition's end offset; false for an unlisted partition."""
    found = F.lit(False)
    for partition, end in sorted(ends.items()):
        found = found | ((F.col("partition") == partition) & (F.col("offset") < end))
    return found
