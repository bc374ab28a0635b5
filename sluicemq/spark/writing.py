"""Publishes rows as MQTT messages, with Spark's Kafka sink and through `tbmq.msg.inbox`."""

from __future__ import annotations

import re
import uuid
import warnings
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Unpack

from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias
from pyspark.sql.streaming.query import StreamingQuery

from sluicemq.columns.diverting import diverted_record
from sluicemq.columns.published import REJECTION
from sluicemq.columns.publishing import ORDER, PROBLEM, check_messages, encode_messages
from sluicemq.formats.message_topics import MAX_PACKET_BYTES, USER_TOPIC_PATTERN, MessageTopics
from sluicemq.kafka_config.connection import KafkaConnection
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.sink import DEFAULT_RECORD_BYTES, sink_options
from sluicemq.kafka_config.source import source_options
from sluicemq.spark import server
from sluicemq.spark.cluster import Cluster, load_cluster
from sluicemq.spark.sessions import require_connector

Order = str | Column | Sequence[str | Column]
"""One or more columns or SQL expressions, each ascending."""

_CHECKPOINTS = "spark.sql.streaming.checkpointLocation"


def write(
    messages: DataFrame,
    *,
    qos: int = 0,
    retain: bool = False,
    order_by: Order = (),
    max_packet_size: int | None = None,
    divert: str | None = None,
    **cluster: Unpack[Cluster],
) -> None:
    """Publish each row, and return when Kafka has all of them.

    Delivery is at least once: a task that Spark retries publishes its rows again.

    Args:
        messages: `topic` and `payload`, and optionally `qos`, `retain` and MQTT 5 properties, named as in `read`.
            A struct, map or array payload becomes JSON. Other columns are ignored.
        qos: For rows without one.
        retain: For rows without one.
        order_by: Publishes each topic's rows in this order, so that the last one stays retained.
        max_packet_size: The broker's packet limit. By default it is looked up with the full package, or else 1 MiB.
        divert: An existing Kafka topic of the same cluster, which gets the invalid rows with their reasons.
        cluster: See `Cluster`.

    Raises:
        ValueError: A column is missing or has the wrong type, or a row is invalid and not diverted. Other rows may be
            published.
    """
    if messages.isStreaming:
        raise ValueError("write takes a batch, but this DataFrame is a stream: use write_stream")
    records, options = _prepare(messages, qos, retain, order_by, max_packet_size, divert, cluster)
    try:
        _publisher(options)(records, 0)
    except Exception as error:  # its class differs by version and API
        if rejection := re.search(rf"[\]:] ({REJECTION}.*?)(?: SQLSTATE: \w+)?$", str(error), re.MULTILINE):
            raise ValueError(rejection[1]) from None
        raise


def write_stream(
    messages: DataFrame,
    *,
    checkpoint: str | Path | None = None,
    name: str | None = None,
    output_mode: str = "append",
    trigger: Mapping[str, Any] | None = None,
    qos: int = 0,
    retain: bool = False,
    order_by: Order = (),
    max_packet_size: int | None = None,
    divert: str | None = None,
    **cluster: Unpack[Cluster],
) -> StreamingQuery:
    """Like `write`, for a stream. Returns the started query, which an invalid row ends unless it is diverted.

    Args:
        messages: As for `write`.
        checkpoint: Where a restarted query continues; it repeats its unfinished batch. By default the folder `name`
            in `spark.sql.streaming.checkpointLocation`, or else a temporary one.
        name: The query's name.
        output_mode: `append`, `update` or `complete`.
        trigger: The arguments of `DataStreamWriter.trigger`, such as `{"processingTime": "10 seconds"}`.
        qos: As for `write`.
        retain: As for `write`.
        order_by: As for `write`, within each micro-batch.
        max_packet_size: As for `write`.
        divert: As for `write`. Each batch's progress counts them in `observedMetrics`, as `mqtt.diverted`.
        cluster: See `Cluster`.
    """
    if not messages.isStreaming:
        raise ValueError("write_stream takes a stream, but this DataFrame is a batch: use write")
    records, options = _prepare(messages, qos, retain, order_by, max_packet_size, divert, cluster)
    writer = records.writeStream.outputMode(output_mode)
    if checkpoint is None and messages.sparkSession.conf.get(_CHECKPOINTS, None) is None:
        checkpoint = _temporary_checkpoint(messages.sparkSession)
    if checkpoint is not None:
        writer = writer.option("checkpointLocation", str(checkpoint))
    elif name is None:
        warnings.warn(
            f"a query without a name gets a new folder in {_CHECKPOINTS} at each start, so a restart skips"
            " messages: pass name= or checkpoint=",
            stacklevel=2,
        )
    if name is not None:
        writer = writer.queryName(name)
    if trigger:
        writer = writer.trigger(**trigger)
    if ORDER in records.columns:  # Spark sorts only batches
        return writer.foreachBatch(_publisher(options)).start()
    return writer.format("kafka").options(**options).start()


def _publisher(options: Mapping[str, str]) -> Callable[[DataFrame, int], None]:
    """A function that writes a batch. Spark Connect pickles it to its server, so it uses nothing of this package."""
    plain = {name: str(value) for name, value in options.items()}
    order = ORDER

    def publish(records: DataFrame, _batch_id: int) -> None:
        if order in records.columns:
            records = records.repartition("key").sortWithinPartitions(order).drop(order)
        records.write.format("kafka").options(**plain).save()

    return publish


def _temporary_checkpoint(spark: SparkSession) -> str:
    """A new folder in Spark's scratch space, which Spark removes when it stops. A Connect client cannot find that."""
    name = f"sluicemq-checkpoint-{uuid.uuid4().hex}"
    if not server.is_classic(spark):
        return f"/tmp/{name}"  # noqa: S108  # nosec B108
    from pyspark import SparkFiles  # missing from pyspark-client

    return Path(SparkFiles.getRootDirectory(), name).as_uri()


def _prepare(
    messages: DataFrame,
    qos: int,
    retain: bool,
    order_by: Order,
    max_bytes: int | None,
    divert: str | None,
    cluster: Cluster,
) -> tuple[DataFrame, dict[str, str]]:
    spark = messages.sparkSession
    require_connector(spark)
    kafka, topics = load_cluster(cluster)
    if server.serves(spark):
        limit = server.packet_limit(kafka, topics)
    else:
        _check_topic(spark, kafka, topics.inbox, "check topic_prefix, or run `sluicemq topics create`")
        limit = MAX_PACKET_BYTES
    order = order_by if isinstance(order_by, Sequence) and not isinstance(order_by, str) else [order_by]
    if divert is None:
        records = encode_messages(messages, qos, retain, max_bytes or limit, order)
        return records, sink_options(kafka) | {"topic": topics.inbox}
    if not re.fullmatch(USER_TOPIC_PATTERN, divert) or divert.startswith(f"{topics.prefix}."):
        raise ValueError(f"divert is {divert!r}: name a Kafka topic of your own, outside {topics.prefix}.*")
    if server.serves(spark):
        room = server.record_limit(kafka, divert)
    else:
        _check_topic(spark, kafka, divert, "create it")
        room = DEFAULT_RECORD_BYTES
    checked = check_messages(messages, qos, retain, max_bytes or limit, order)
    return _divert_invalid(checked, topics.inbox, divert, room), sink_options(kafka, room)


def _divert_invalid(checked: DataFrame, inbox: str, divert: str, limit: int) -> DataFrame:
    """Replace `problem` by each record's Kafka `topic`, so that one pass writes both topics."""
    problem = F.col(PROBLEM)
    if checked.isStreaming:
        checked = checked.observe("mqtt", F.count(problem).alias("diverted"))
    key = F.coalesce("key", F.lit("")).cast("binary")  # a compacted topic rejects null
    diverted = diverted_record(key, F.col("value"), F.col("headers"), limit, reason=problem)
    record = F.when(problem.isNull(), F.struct(key.alias("key"), "value", "headers")).otherwise(diverted)
    topic = F.when(problem.isNull(), inbox).otherwise(divert)
    order = [ORDER] if ORDER in checked.columns else []
    return checked.withColumn("record", record).select("record.*", topic.alias("topic"), *order)


def _check_topic(spark: SparkSession, kafka: KafkaConnection, topic: str, remedy: str) -> None:
    """Read an empty range. Writing to a mistyped name could create a topic that nobody reads."""
    empty = {"subscribe": topic, "startingTimestamp": "0", "endingTimestamp": "0"}
    options = (
        source_options(kafka, MessageTopics()) | empty | {"startingOffsetsByTimestampStrategy": "latest"}
    )
    try:
        spark.read.format("kafka").options(**options).option("fetchOffset.numRetries", "1").load().isEmpty()
    except Exception as error:
        if "UnknownTopicOrPartition" in str(error):
            raise KafkaNotReadyError(f"Kafka topic {topic} is missing: {remedy}") from None
        raise
