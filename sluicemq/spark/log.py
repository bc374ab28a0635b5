"""Reads the records of `tbmq.msg.all` between two positions, from Kafka, or from an archive and then from Kafka."""

from __future__ import annotations

import json
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Literal

from pyspark.sql import DataFrame, SparkSession

from sluicemq.columns.archive import Archive
from sluicemq.columns.offsets import before
from sluicemq.formats.archive import RAW_COLUMNS
from sluicemq.formats.errors import ArchiveError, PositionError
from sluicemq.formats.message_topics import MessageTopics
from sluicemq.formats.positions import EARLIEST, LATEST, LogPosition, PositionLike
from sluicemq.kafka_config.connection import KafkaConnection
from sluicemq.kafka_config.source import source_options, stream_options
from sluicemq.spark import server
from sluicemq.spark.cluster import Cluster, has_kafka, load_cluster
from sluicemq.spark.sessions import require_connector

_EARLIEST, _LATEST = LogPosition(EARLIEST), LogPosition(LATEST)


def read_records(
    spark: SparkSession, start: PositionLike, end: PositionLike, archive: str | Path | None, cluster: Cluster
) -> DataFrame:
    """A batch, for the arguments of `sluicemq.spark.read`."""
    first = LogPosition.parse(start)
    last = LogPosition.parse(end)
    if archive is None:
        return read_log(spark, first, last, cluster)
    return read_history(spark, str(archive), first, last, cluster)


def read_log(spark: SparkSession, start: LogPosition, end: LogPosition, cluster: Cluster) -> DataFrame:
    """A batch from Kafka."""
    kafka, topics, (start, end) = _open(spark, cluster, start, end)
    _check_order(start, end)
    if start == _LATEST or end == _EARLIEST:  # an empty range, which Spark rejects
        return _batch(spark, kafka, topics, _EARLIEST, _LATEST).limit(0)
    return _batch(spark, kafka, topics, start, end)


def stream_log(
    spark: SparkSession, start: LogPosition, options: Mapping[str, str], cluster: Cluster
) -> DataFrame:
    """A stream from Kafka. `options` override ours."""
    kafka, topics, (start,) = _open(spark, cluster, start)
    if start == _LATEST:  # for Spark that is the query's start, which would miss what is published until then
        start = LogPosition(at_ms=int(time.time() * 1000))
    ours = stream_options(kafka, topics, True, None) | {"failOnDataLoss": "true"}
    if not {"startingoffsets", "startingoffsetsbytimestamp"} & set(map(str.lower, options)):
        ours |= _position("starting", start, topics)
    return spark.readStream.format("kafka").options(**ours).options(**options).load()


def read_compacted(spark: SparkSession, name: Literal["retained", "sessions"], cluster: Cluster) -> DataFrame:
    """A batch of all records in another of the cluster's topics."""
    require_connector(spark)
    kafka, topics = load_cluster(cluster)
    topic = getattr(topics, name)
    if server.serves(spark):
        server.check_readable(kafka, topic)
    return spark.read.format("kafka").options(**source_options(kafka, topics) | {"subscribe": topic}).load()


def read_history(
    spark: SparkSession, path: str, start: LogPosition, end: LogPosition, cluster: Cluster
) -> DataFrame:
    """A batch from an archive and, if a cluster is given, from the offsets in Kafka where the archive ends.

    Raises:
        ArchiveError: It is no archive, or Kafka has deleted messages that it lacks.
    """
    _check_order(start, end)
    archive = Archive(spark, path)
    joint = LogPosition(offsets=tuple(archive.positions().items()))
    # The sink may commit more at any time, and a Delta table would show that at each action.
    archived = archive.records(start, end).where(before(joint)).select(*RAW_COLUMNS)
    if not has_kafka(cluster):
        return archived
    kafka, topics, (first, last) = _open(spark, cluster, joint, _LATEST)
    # What Kafka has lost is no loss to a range that ends well within the archive.
    is_needed = end.at_ms is None or archive.records(end, _LATEST).isEmpty()
    if is_needed and dict(first.offsets or ()) != dict(joint.offsets or ()):
        raise ArchiveError(
            f"Kafka has deleted messages that {path} lacks: restart the archive job, which skips them, or read"
            " the archive and Kafka separately"
        )
    recent = _batch(spark, kafka, topics, first, last, must_be_whole=is_needed)
    return archived.unionByName(recent.where(~before(start) & before(end)).select(*RAW_COLUMNS))


def _open(
    spark: SparkSession, cluster: Cluster, *positions: LogPosition
) -> tuple[KafkaConnection, MessageTopics, list[LogPosition]]:
    """The cluster, and the positions as offsets if this process can ask Kafka for them."""
    require_connector(spark)
    kafka, topics = load_cluster(cluster)
    return (
        kafka,
        topics,
        server.resolve(kafka, topics, positions) if server.serves(spark) else list(positions),
    )


def _batch(
    spark: SparkSession,
    kafka: KafkaConnection,
    topics: MessageTopics,
    start: LogPosition,
    end: LogPosition,
    must_be_whole: bool = False,
) -> DataFrame:
    options = source_options(kafka, topics) | {"failOnDataLoss": str(must_be_whole).lower()}
    options |= _position("starting", start, topics) | _position("ending", end, topics)
    return spark.read.format("kafka").options(**options).load()


def _position(side: str, position: LogPosition, topics: MessageTopics) -> dict[str, str]:
    """The connector's options for the `starting` or `ending` position."""
    if position.offsets is not None:
        return {f"{side}Offsets": json.dumps({topics.publishes: dict(position.offsets)})}
    if position.at_ms is not None:
        # Without the strategy, a partition with no record since then is an error.
        return {f"{side}Timestamp": str(position.at_ms), "startingOffsetsByTimestampStrategy": LATEST}
    return {f"{side}Offsets": str(position.end)}


def _check_order(start: LogPosition, end: LogPosition) -> None:
    ends = dict(end.offsets or ())
    if (
        (start, end) == (_LATEST, _EARLIEST)
        or (start.at_ms is not None and end.at_ms is not None and start.at_ms > end.at_ms)
        or any(offset > ends.get(partition, offset) for partition, offset in start.offsets or ())
    ):
        raise PositionError("start is after end: swap them")
