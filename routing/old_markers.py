"""Keeps a new generation from answering the markers of an earlier one (sluicemq/kafka_io/drain_barrier.py)."""

from collections.abc import Mapping

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.formats import headers as h
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.router_steps.columns.caching import built_once
from sluicemq.router_steps.columns.offsets import has_reached


def drop_old_markers(records: DataFrame, ends: Mapping[int, int]) -> DataFrame:
    """Filter records of `tbmq.msg.all`: remove the probes with in-band routes that precede these offsets.

    A generation starts at such markers, and they name every application's topic. A new producer would look up each
    of those topics, for milliseconds, before it routed the first message.
    """
    return records.where(_is_no_marker() | has_reached(ends))


@built_once
def _is_no_marker() -> Column:
    is_marker = (F.col("key") == F.lit(PROBE_KEY.encode())) & F.array_contains("headers.key", h.ROUTES)
    return ~is_marker.eqNullSafe(True)
