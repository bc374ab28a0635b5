"""Reads a range of messages for `route()`, from `tbmq.msg.all` or its archive."""

from __future__ import annotations

import json
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from py4j.protocol import Py4JJavaError  # type: ignore[import-untyped]
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from contracts.archive import DELTA_CLASS, DELTA_LOG, DELTA_PACKAGE, ArchiveFormat
from contracts.kafka_topics import KafkaTopics
from kafkaio import Kafka
from routing.columns.offsets import before_offsets
from routing.errors import ReplayError
from routing.moments import Moment, record_time
from routing.records import source_options

_SLACK = timedelta(days=1)
"""The archive's dates may be in another time zone."""


def read_range(
    spark: SparkSession,
    bootstrap: Kafka,
    topics: KafkaTopics,
    starts: Mapping[int, int],
    ends: Mapping[int, int],
) -> DataFrame:
    """Read an offset range of each partition of `tbmq.msg.all` as a batch."""
    options = source_options(bootstrap, topics) | {
        "startingOffsets": json.dumps({topics.publishes: starts}),
        "endingOffsets": json.dumps({topics.publishes: ends}),
    }
    return spark.read.format("kafka").options(**options).load()


def read_archive(spark: SparkSession, path: str, start: Moment, end: Moment) -> DataFrame:
    """Read archived records between two positions: Kafka's columns, and the partition columns `date` and `hour`.

    Raises:
        ReplayError: It is a Delta Lake table, and Spark lacks the Delta package.
    """
    records = spark.read.format(_format(spark, path)).load(path)
    conditions = [~before(start), before(end)]
    if "date" in records.columns:
        if (at := record_time(start.at_ms)) is not None:
            conditions.append(F.col("date").cast("date") >= F.lit((at - _SLACK).date()))
        if (at := record_time(end.at_ms)) is not None:
            conditions.append(F.col("date").cast("date") <= F.lit((at + _SLACK).date()))
    for condition in conditions:
        records = records.where(condition)
    return records


def _format(spark: SparkSession, path: str) -> ArchiveFormat:
    """Detect the format. Reading a Delta Lake table as Parquet would include files that its log excludes."""
    session: Any = spark  # Hadoop file systems are reachable only through py4j
    jvm = session._jvm
    log = jvm.org.apache.hadoop.fs.Path(path, DELTA_LOG)
    if not log.getFileSystem(session._jsc.hadoopConfiguration()).exists(log):
        return ArchiveFormat.PARQUET
    try:
        jvm.java.lang.Thread.currentThread().getContextClassLoader().loadClass(DELTA_CLASS)
    except Py4JJavaError:
        raise ReplayError(
            f"{path} is a Delta Lake table: start Spark with the package {DELTA_PACKAGE} and its settings"
        ) from None
    return ArchiveFormat.DELTA


def before(moment: Moment) -> Column:
    """Whether a record (partition, offset, timestamp) precedes a position; false for an unlisted partition."""
    if moment.offsets is not None:
        return before_offsets(dict(moment.offsets))
    if moment.at_ms is not None:
        at = datetime(1970, 1, 1, tzinfo=UTC) + timedelta(milliseconds=moment.at_ms)
        return F.col("timestamp") < F.lit(at)
    return F.lit(moment.end == "latest")
