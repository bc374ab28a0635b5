"""How the plan drops addressed records: silently, or with a report (sluicemq.contracts.drop_record)."""

from collections.abc import Callable

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.headers import HEADERS_DDL

Keep = Callable[[DataFrame, Column, str], DataFrame]
"""Keeps the rows that meet a condition, given the reason for dropping the others.

The rows have topic, key, value and headers for Kafka's sink, and the message's partition and offset.
"""


def uncounted(rows: DataFrame, condition: Column, _reason: str) -> DataFrame:
    """A `Keep` that only filters."""
    return rows.where(condition)


def reported_to(kafka_topic: str) -> Keep:
    """A `Keep` that replaces each dropped record with its report to a Kafka topic."""

    def keep(rows: DataFrame, condition: Column, reason: str) -> DataFrame:
        drop = F.struct(F.lit(reason).alias("reason"), "partition", "offset", F.col("topic").alias("target"))
        report = {
            "topic": F.lit(kafka_topic),
            "key": F.lit(reason),
            "value": F.to_json(drop).cast("binary"),
            "headers": F.array().cast(HEADERS_DDL),
        }
        return rows.withColumns(
            {name: F.when(condition, F.col(name)).otherwise(value) for name, value in report.items()}
        )

    return keep
