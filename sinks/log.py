"""A sink's Kafka source: end offsets, and a stream from given positions."""

import json
from collections.abc import Mapping

from pyspark.sql import DataFrame, SparkSession

from sinks.errors import LogUnavailableError, StoreAheadError
from sluicemq.kafka_config.spark import spark_options
from sluicemq.kafka_config.spark_timeouts import reading_options
from sluicemq.kafka_io import Kafka, KafkaError, KafkaException
from sluicemq.kafka_io.offsets import Offsets

OFFSETS_PER_BATCH = 400_000
"""Maximum batch size, so that a backlog drains in steps. Large, since messages acknowledged within a batch are never
stored; it does not affect memory.
"""
REBUILD_REMEDY = "empty the store to rebuild it from the log"
"""The remedy for a store that can be rebuilt from the log."""
_POLL_RECORDS = 5_000
"""A whole fetch of small messages. Spark seeks after each poll, which discards the rest of the fetch and repeats it."""
_EARLIEST = -2  # Spark's sentinel for the earliest offset


def log_ends(bootstrap: Kafka, topic: str) -> dict[int, int]:
    """Each partition's end offset.

    Raises:
        LogUnavailableError: Kafka is unavailable, or the topic is missing.
    """
    try:
        return Offsets(bootstrap, committed=False).ends(topic)
    except KafkaException as error:
        if error.args[0].code() == KafkaError.UNKNOWN_TOPIC_OR_PART:
            raise LogUnavailableError(
                f"Kafka topic {topic} is missing: create it with `sluicemq topics`"
            ) from None
        raise LogUnavailableError(f"Kafka at {bootstrap} is unavailable: {error.args[0].str()}") from None


def overtaken(bootstrap: Kafka, topic: str, positions: Mapping[int, int | None]) -> dict[int, int]:
    """The start of each partition whose position retention has passed; raises `LogUnavailableError`."""
    stored = {partition: at for partition, at in positions.items() if at is not None}
    try:
        starts = Offsets(bootstrap).starts(topic, stored) if stored else {}
    except KafkaException as error:
        raise LogUnavailableError(f"Kafka at {bootstrap} is unavailable: {error.args[0].str()}") from None
    return {partition: start for partition, start in starts.items() if start > stored[partition]}


def check_ends(
    positions: Mapping[int, int | None], ends: Mapping[int, int], topic: str, remedy: str = REBUILD_REMEDY
) -> None:
    """Check that no stored position is beyond its partition's end; `remedy` ends the error message.

    Raises:
        StoreAheadError: The store is ahead, so new records would be skipped as already stored.
    """
    for partition, next_offset in positions.items():
        end = ends.get(partition, 0)
        if next_offset is not None and next_offset > end:
            raise StoreAheadError(
                f"the store is at offset {next_offset} of {topic} partition {partition}, which ends at {end}: the store"
                f" belongs to another Kafka cluster, or Kafka has lost records; {remedy}"
            )


def stream_log(
    spark: SparkSession,
    bootstrap: Kafka,
    topic: str,
    positions: Mapping[int, int | None],
    offsets_per_batch: int = OFFSETS_PER_BATCH,
    fetch_bytes: int = 1 << 20,
) -> DataFrame:
    """Stream a topic with all Kafka source columns, in offset order within each partition.

    It begins after what retention has deleted. A later gap fails the query, so that the caller can count it.

    Args:
        spark: The session.
        bootstrap: The cluster. Its credentials reach the executors as source options.
        topic: The Kafka topic.
        positions: The start offset of each partition; None for the earliest.
        offsets_per_batch: Maximum batch size.
        fetch_bytes: How much to fetch of a partition at a time; a larger record is still read.
    """
    retained = {**positions, **overtaken(bootstrap, topic, positions)}
    options = _options(bootstrap, topic, retained, fetch_bytes, fail_on_loss=True)
    return (
        spark.readStream.format("kafka")
        .options(**options, maxOffsetsPerTrigger=str(offsets_per_batch))
        .load()
    )


def read_log(
    spark: SparkSession, bootstrap: Kafka, topic: str, positions: Mapping[int, int | None], fetch_bytes: int
) -> DataFrame:
    """As `stream_log`, but one batch up to the log's end."""
    return (
        spark.read.format("kafka").options(**_options(bootstrap, topic, positions, fetch_bytes, False)).load()
    )


def _options(
    bootstrap: Kafka, topic: str, positions: Mapping[int, int | None], fetch_bytes: int, fail_on_loss: bool
) -> dict[str, str]:
    begins = {
        partition: _EARLIEST if next_offset is None else next_offset
        for partition, next_offset in positions.items()
    }
    return {
        **spark_options(bootstrap),
        **reading_options(bootstrap),
        "subscribe": topic,
        "includeHeaders": "true",
        # The store's positions are authoritative; the query's checkpoint is discarded.
        "startingOffsets": json.dumps({topic: begins}),
        # Some producers are transactional; skip aborted records.
        "kafka.isolation.level": "read_committed",
        "failOnDataLoss": str(fail_on_loss).lower(),
        "kafka.allow.auto.create.topics": "false",
        "kafka.max.poll.records": str(_POLL_RECORDS),
        "kafka.max.partition.fetch.bytes": str(fetch_bytes),
    }
