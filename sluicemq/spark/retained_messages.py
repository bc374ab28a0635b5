"""Reads the current retained messages from their compacted Kafka topic (docs/development/kafka-format.md)."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from typing import Unpack

from pyspark.sql import Column, DataFrame, SparkSession, Window
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias
from pyspark.sql.types import DataType

from sluicemq.columns.header_values import as_number, as_text, header_number
from sluicemq.formats import headers as h
from sluicemq.formats.message_table import HIGHEST_AT_MS
from sluicemq.spark.cluster import Cluster
from sluicemq.spark.log import read_compacted
from sluicemq.spark.selection import MAX_AHEAD, select_messages

_OWN_HEADERS = 2  # the broker appends `accepted-at` and `id` to those of the publish
_INT32, _UINT32, _INT64 = (1 << 31) - 1, (1 << 32) - 1, (1 << 63) - 1


def retained(
    spark: SparkSession,
    topic: str | Sequence[str] = "#",
    *,
    schema: str | DataType | None = None,
    event_time: str | Column | None = None,
    time_zone: str | None = None,
    max_ahead: timedelta | None = MAX_AHEAD,
    inflate: bool = False,
    **cluster: Unpack[Cluster],
) -> DataFrame:
    """One row for each retained message that is neither deleted nor expired, anew at each action.

    The arguments, columns and errors are those of `read`, and so are `partition` and `offset`: they tell whether a
    message of `read` is newer. It also has the messages that are older than the log's retention.
    """
    records = current_records(
        read_compacted(spark, "retained", cluster), F.unix_millis(F.current_timestamp())
    )
    return select_messages(records, topic, schema, event_time, time_zone, max_ahead, inflate)


def current_records(records: DataFrame, now_ms: Column) -> DataFrame:
    """Kafka's columns of `tbmq.msg.retained` → those of `tbmq.msg.all`, for each topic's current message."""
    last_header = F.try_element_at("headers", F.lit(-1))
    position = F.split(F.when(last_header["key"] == h.ID, as_text(last_header["value"])), ":")
    updates = records.select(
        "key",
        "value",
        "headers",
        "timestamp",
        F.col("offset").alias("log_offset"),
        as_number(F.get(position, 0), _INT32).alias("partition"),
        as_number(F.get(position, 1), _INT64).alias("offset"),
    ).dropna(subset=["partition", "offset"])
    winners = _winners(updates)
    is_deletion = F.coalesce(F.octet_length("value"), F.lit(0)) == 0
    return winners.where(~is_deletion & ~_is_expired(now_ms)).select(
        "key",
        "value",
        F.slice("headers", 1, F.greatest(F.size("headers") - _OWN_HEADERS, F.lit(0))).alias("headers"),
        "partition",
        "offset",
        "timestamp",
    )


def _winners(updates: DataFrame) -> DataFrame:
    """Two nodes may write here in another order than they published, so the publish's offset decides.

    Offsets of two partitions cannot be compared. A topic changes its partition when the cluster grows, and its last
    record has the present one. An expiry's tombstone has the offset of the message that it deletes.
    """
    by_topic = Window.partitionBy("key")
    present = F.max_by("partition", "log_offset").over(by_topic)
    newest_first = by_topic.orderBy(F.desc("offset"), F.col("value").isNotNull(), F.desc("log_offset"))
    comparable = updates.withColumn("present", present).where("partition = present")
    return comparable.withColumn("rank", F.row_number().over(newest_first)).where("rank = 1")


def _is_expired(now_ms: Column) -> Column:
    """Its tombstone follows only while a coordinator runs."""
    headers = F.col("headers")
    published_ms = F.coalesce(
        header_number(headers, h.PUBLISHED_AT, HIGHEST_AT_MS), F.unix_millis("timestamp")
    )
    expires_ms = published_ms + 1_000 * header_number(headers, h.MESSAGE_EXPIRY, _UINT32)
    return F.coalesce(expires_ms <= now_ms, F.lit(False))
