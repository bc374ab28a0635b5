"""Publishes rows as MQTT messages, with Spark's Kafka sink and through `tbmq.msg.inbox`."""

from __future__ import annotations

import re
import uuid
import warnings
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Unpack

from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql.streaming.query import StreamingQuery

from sluicemq.columns.published import REJECTION
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES, MAX_PACKET_BYTES, MessageTopics
from sluicemq.kafka.connection import KafkaConnection
from sluicemq.kafka.errors import KafkaNotReadyError
from sluicemq.kafka.source import source_options
from sluicemq.kafka.spark import spark_options
from sluicemq.kafka.spark_timeouts import failover_options
from sluicemq.spark import server
from sluicemq.spark.cluster import Cluster, load_cluster
from sluicemq.spark.publishing import ORDER, encode_messages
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
        cluster: See `Cluster`.

    Raises:
        ValueError: A column is missing or has the wrong type, or a row is invalid. Other rows may be published.
    """
    records, options = _prepare(messages, qos, retain, order_by, max_packet_size, cluster)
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
    **cluster: Unpack[Cluster],
) -> StreamingQuery:
    """Like `write`, for a stream. Returns the started query, which an invalid row ends with an error.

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
        cluster: See `Cluster`.
    """
    records, options = _prepare(messages, qos, retain, order_by, max_packet_size, cluster)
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
    plain, order = {name: str(value) for name, value in options.items()}, ORDER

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
    messages: DataFrame, qos: int, retain: bool, order_by: Order, max_bytes: int | None, cluster: Cluster
) -> tuple[DataFrame, dict[str, str]]:
    spark = messages.sparkSession
    require_connector(spark)
    kafka, topics = load_cluster(cluster)
    if server.serves(spark):
        limit = server.packet_limit(kafka, topics)
    else:
        _check_inbox(spark, kafka, topics)
        limit = MAX_PACKET_BYTES
    order = order_by if isinstance(order_by, Sequence) and not isinstance(order_by, str) else [order_by]
    return encode_messages(messages, qos, retain, max_bytes or limit, order), {
        **spark_options(kafka),
        **failover_options(kafka),
        "topic": topics.inbox,
        "kafka.acks": "all",
        "kafka.enable.idempotence": "true",  # the producer's own retries neither duplicate nor reorder
        "kafka.max.request.size": str(LARGEST_RECORD_BYTES),
    }


def _check_inbox(spark: SparkSession, kafka: KafkaConnection, topics: MessageTopics) -> None:
    """Read an empty range of the inbox. Writing to a mistyped prefix could create a topic that nobody reads."""
    empty = {"subscribe": topics.inbox, "startingTimestamp": "0", "endingTimestamp": "0"}
    options = source_options(kafka, topics) | empty | {"startingOffsetsByTimestampStrategy": "latest"}
    try:
        spark.read.format("kafka").options(**options).option("fetchOffset.numRetries", "1").load().isEmpty()
    except Exception as error:
        if "UnknownTopicOrPartition" in str(error):
            raise KafkaNotReadyError(
                f"Kafka topic {topics.inbox} is missing: check topic_prefix, or run `sluicemq topics create`"
            ) from None
        raise
