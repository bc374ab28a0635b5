"""Reads a range of messages for `route()`, from `tbmq.msg.all` or its archive."""

import json
from collections.abc import Mapping

from pyspark.sql import DataFrame, SparkSession

from sluicemq.columns.archive import Archive
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.errors import ArchiveError
from sluicemq.formats.positions import LogPosition
from sluicemq.kafka_config.source import source_options
from sluicemq.kafka_io import Kafka
from sluicemq.routes.errors import ReplayError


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


def read_archive(spark: SparkSession, path: str, start: LogPosition, end: LogPosition) -> DataFrame:
    """Read archived records between two positions: Kafka's columns, and the partition columns `date` and `hour`.

    Raises:
        ReplayError: It is a Delta Lake table, and Spark lacks the Delta package.
    """
    try:
        return Archive(spark, path).records(start, end)
    except ArchiveError as error:
        raise ReplayError(str(error)) from None
