"""How a transform drops rows, so that its caller can count them."""

from __future__ import annotations

from collections.abc import Callable

from pyspark.sql import Column, DataFrame

MISSING_TOPIC, OVERSIZE = REASONS = "missing_topic", "oversize"

Keep = Callable[[DataFrame, Column, str], DataFrame]
"""Keeps the rows that meet a condition, given the reason for dropping the others."""


def uncounted(rows: DataFrame, condition: Column, _reason: str) -> DataFrame:
    """A `Keep` that only filters."""
    return rows.where(condition)
