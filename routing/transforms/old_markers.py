"""Keeps a new generation from answering the markers of an earlier one (kafkaio/drain_barrier.py)."""

from __future__ import annotations

from collections.abc import Mapping

from pyspark.sql import DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.formats import headers as h
from sluicemq.formats.message_table import PROBE_KEY


def drop_old_markers(records: DataFrame, ends: Mapping[int, int]) -> DataFrame:
    """Filter records of `tbmq.msg.all`: remove the probes with in-band routes that precede these offsets.

    A generation starts at such markers, and they name every application's topic. A new producer would look up each
    of those topics, for milliseconds, before it routed the first message.
    """
    offsets = ", ".join(f"{ends.get(number, 0)}L" for number in range(max(ends, default=0) + 1))
    is_old = F.expr(
        f"array_contains(headers.key, '{h.ROUTES}') AND offset < get(array({offsets}), partition)"
    )
    return records.where(~((F.col("key") == F.lit(PROBE_KEY.encode())) & is_old).eqNullSafe(True))
