"""Stops a task at a fence that requires a newer route table than it has (ADR 2)."""

from collections.abc import Mapping

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.contracts.probe_record import PROBE_KIND
from sluicemq.formats import headers as h
from sluicemq.router_steps.columns.caching import built_once
from sluicemq.router_steps.columns.offsets import has_reached

FENCED = "the route table is older than the fence at"
"""How the error begins; the fence's partition and offset follow."""


def check_fence(fences_from: Mapping[int, int]) -> Column:
    """A condition on joined rows (headers, partition, offset and the table's columns): true, or raises.

    A message costs one comparison of its kind. A malformed fence requires nothing.

    Args:
        fences_from: By source partition, the first offset at which fences count.
    """
    is_outdated, error = _columns()
    return F.when(is_outdated & has_reached(fences_from), error).otherwise(True)


@built_once
def _columns() -> tuple[Column, Column]:
    first = F.get("headers", 0)
    versions = F.split(F.when(first["key"] == h.FENCE, first["value"].cast("string")), ",")
    required = F.get(versions, F.col("table_partition")).try_cast("long")
    is_outdated = F.col("table_kind").eqNullSafe(PROBE_KIND) & (F.col("table_version") < required)
    # The position also tells this error from a plan that another error quotes.
    error = F.format_string(f"{FENCED} %d:%d", "partition", "offset")
    return is_outdated, F.raise_error(error).cast("boolean")
