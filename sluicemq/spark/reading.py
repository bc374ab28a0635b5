"""Reads MQTT messages with Spark's Kafka source. No Python runs per message."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Unpack

from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql.types import StructType

from kafkaio.preflight import check_access
from routing.errors import MomentError
from routing.messages.selection import select_messages
from routing.moments import EARLIEST, LATEST, Moment
from routing.records import stream_options
from routing.replay.records import read_range
from routing.routes.kafka import RouteLog
from sluicemq.spark.cluster import Cluster, Position, load_cluster, position_text
from sluicemq.spark.sessions import require_connector


def read(
    spark: SparkSession,
    topic: str | Sequence[str] = "#",
    *,
    schema: str | StructType | None = None,
    event_time: str | Column | None = None,
    start: Position = EARLIEST,
    end: Position = LATEST,
    **cluster: Unpack[Cluster],
) -> DataFrame:
    """The messages that were published between two positions, one row each.

    Args:
        spark: A session with the Kafka connector, as from `session`.
        topic: One or more MQTT filters. A wildcard followed by a name (`sensors/+device/#rest`) becomes a column.
            As in MQTT, a leading wildcard does not match `$SYS`.
        schema: Parses JSON payloads into the struct `data`. `malformed` is true where that fails.
        event_time: An expression for the column `event_time`, such as `data.time`; by default the time of the publish.
        start: The first position. Times become Kafka offsets, so nothing outside the range is read.
        end: The position after the last, fixed by this call.
        cluster: See `Cluster`.

    Raises:
        ValueError: A filter or a position is invalid.
    """
    require_connector(spark)
    first, last = Moment.parse(position_text(start)), Moment.parse(position_text(end))
    kafka, topics = load_cluster(cluster)
    check_access(kafka, read=[topics.publishes])
    log = RouteLog(kafka, topics.publishes)
    starts, ends = first.resolve(log), last.resolve(log)
    if any(starts[partition] > ends[partition] for partition in starts):
        raise MomentError(f"start ({start}) is after end ({end})")
    return select_messages(read_range(spark, kafka, topics, starts, ends), topic, schema, event_time)


def read_stream(
    spark: SparkSession,
    topic: str | Sequence[str] = "#",
    *,
    schema: str | StructType | None = None,
    event_time: str | Column | None = None,
    start: Position = LATEST,
    options: Mapping[str, str] | None = None,
    **cluster: Unpack[Cluster],
) -> DataFrame:
    """Like `read`, as a stream.

    Args:
        spark: As for `read`.
        topic: As for `read`.
        schema: As for `read`.
        event_time: As for `read`.
        start: Where a query without a checkpoint begins; by default at the time of this call.
        options: Overrides for Spark's Kafka source, such as `maxOffsetsPerTrigger` (500,000) or `failOnDataLoss`.
        cluster: See `Cluster`.

    Raises:
        ValueError: A filter or the position is invalid.
    """
    require_connector(spark)
    first = Moment.parse(position_text(start))
    kafka, topics = load_cluster(cluster)
    check_access(kafka, read=[topics.publishes])
    starts = first.resolve(RouteLog(kafka, topics.publishes))
    source = spark.readStream.format("kafka").options(**stream_options(kafka, topics, True, starts))
    records = source.option("failOnDataLoss", "true").options(**(options or {})).load()
    return select_messages(records, topic, schema, event_time)
