"""Reads MQTT messages with Spark's Kafka source. No Python runs per message, except to inflate payloads."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import timedelta
from pathlib import Path
from typing import Unpack

from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql.types import DataType

from sluicemq.formats.positions import EARLIEST, LATEST, LogPosition, PositionLike
from sluicemq.spark.cluster import Cluster
from sluicemq.spark.log import read_records, stream_log
from sluicemq.spark.selection import MAX_AHEAD, select_messages


def read(
    spark: SparkSession,
    topic: str | Sequence[str] = "#",
    *,
    schema: str | DataType | None = None,
    event_time: str | Column | None = None,
    time_zone: str | None = None,
    max_ahead: timedelta | None = MAX_AHEAD,
    inflate: bool = False,
    start: PositionLike = EARLIEST,
    end: PositionLike = LATEST,
    archive: str | Path | None = None,
    **cluster: Unpack[Cluster],
) -> DataFrame:
    """The messages that were published between two positions, one row each.

    Args:
        spark: A session with the Kafka connector, as from `session`.
        topic: One or more MQTT filters. A wildcard followed by a name (`sensors/+device/#rest`) becomes a column.
            As in MQTT, a leading wildcard does not match `$SYS`.
        schema: Converts payloads to the column `data`. `errors` says what was rejected, and `malformed` is true if
            that was everything (docs/payloads.md).
        event_time: An expression for the column `event_time`, such as `data.time`; by default the time of the publish.
        time_zone: The zone of times that name none, such as `Europe/Berlin`; by default the session's.
        max_ahead: An `event_time` that is further ahead of Kafka's timestamp is rejected. None accepts any.
        inflate: Whether `schema` also reads gzip and zlib payloads, of up to 1 MiB when inflated. That runs Python.
        start: The first position. Nothing outside the range is read.
        end: The position after the last.
        archive: The folder of a Parquet or Delta Lake archive to read first. Without a cluster, only it is read.
        cluster: See `Cluster`.

    Raises:
        ValueError: An argument is invalid.
    """
    records = read_records(spark, start, end, archive, cluster)
    return select_messages(records, topic, schema, event_time, time_zone, max_ahead, inflate)


def read_stream(
    spark: SparkSession,
    topic: str | Sequence[str] = "#",
    *,
    schema: str | DataType | None = None,
    event_time: str | Column | None = None,
    time_zone: str | None = None,
    max_ahead: timedelta | None = MAX_AHEAD,
    inflate: bool = False,
    start: PositionLike = LATEST,
    options: Mapping[str, str] | None = None,
    **cluster: Unpack[Cluster],
) -> DataFrame:
    """Like `read`, as a stream.

    Args:
        spark: As for `read`.
        topic: As for `read`.
        schema: As for `read`.
        event_time: As for `read`.
        time_zone: As for `read`.
        max_ahead: As for `read`. If it is at most a watermark's delay, no device's clock makes other messages late.
        inflate: As for `read`.
        start: Where a query without a checkpoint begins; by default at the time of this call.
        options: Overrides for Spark's Kafka source, such as `maxOffsetsPerTrigger` (500,000) or `failOnDataLoss`.
        cluster: See `Cluster`.

    Raises:
        ValueError: An argument is invalid.
    """
    records = stream_log(spark, LogPosition.parse(start), options or {}, cluster)
    return select_messages(records, topic, schema, event_time, time_zone, max_ahead, inflate)
