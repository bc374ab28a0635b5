"""Stops a task at a fence that requires a newer route table than it has (docs/adr/0002)."""

from __future__ import annotations

from collections.abc import Mapping

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from contracts.probe_record import PROBE_KIND
from routing.failures import FENCED
from sluicemq.formats import headers as h


def check_fence(fences_from: Mapping[int, int]) -> Column:
    """A condition on joined rows (kind, headers, partition, offset, table_partition, table_version): true, or raises.

    A message costs one comparison of its kind. A malformed fence requires nothing.

    Args:
        fences_from: By source partition, the first offset at which fences count.
    """
    first = F.get("headers", 0)
    versions = F.split(F.when(first["key"] == h.FENCE, first["value"].cast("string")), ",")
    required = F.get(versions, F.col("table_partition")).try_cast("long")
    starts = F.lit([fences_from.get(number, 0) for number in range(max(fences_from, default=0) + 1)])
    counts = F.col("offset") >= F.coalesce(F.get(starts.cast("array<long>"), F.col("partition")), F.lit(0))
    is_fenced = F.col("kind").eqNullSafe(PROBE_KIND) & counts & (F.col("table_version") < required)
    # The position also tells this error from a plan that another error quotes.
    error = F.format_string(f"{FENCED} %d:%d", "partition", "offset")
    return F.when(is_fenced, F.raise_error(error).cast("boolean")).otherwise(True)
