"""Publishes rows as MQTT messages, with Spark's Kafka sink and through `tbmq.msg.inbox`."""

from __future__ import annotations

import re
import uuid
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Unpack

from py4j.protocol import Py4JJavaError  # type: ignore[import-untyped]
from pyspark import SparkFiles
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame
from pyspark.sql.streaming.query import StreamingQuery

from contracts.record_sizes import LARGEST_RECORD_BYTES
from kafkaio.spark import spark_options
from kafkaio.spark_timeouts import failover_options
from routing.messages.inbox import check_inbox
from routing.messages.publishing import REJECTION, encode_messages
from sluicemq.spark.cluster import Cluster, load_cluster
from sluicemq.spark.sessions import require_connector


def write(messages: DataFrame, *, qos: int = 0, retain: bool = False, **cluster: Unpack[Cluster]) -> None:
    """Publish each row, and return when Kafka has all of them.

    Delivery is at least once: a task that Spark retries publishes its rows again.

    Args:
        messages: `topic` and `payload`, and optionally `qos`, `retain` and MQTT 5 properties, named as in `read`.
            A struct, map or array payload becomes JSON. Other columns are ignored.
        qos: For rows without one.
        retain: For rows without one.
        cluster: See `Cluster`.

    Raises:
        ValueError: A column is missing or has the wrong type, or a row is invalid. Other rows may be published.
    """
    records, options = _prepare(messages, qos, retain, cluster)
    try:
        records.write.format("kafka").options(**options).save()
    except (PySparkException, Py4JJavaError) as error:
        if rejection := re.search(rf"\] ({REJECTION}.*?)(?: SQLSTATE: \w+)?$", str(error), re.MULTILINE):
            raise ValueError(rejection[1]) from None
        raise


def write_stream(
    messages: DataFrame,
    *,
    checkpoint: str | Path | None = None,
    output_mode: str = "append",
    trigger: Mapping[str, Any] | None = None,
    qos: int = 0,
    retain: bool = False,
    **cluster: Unpack[Cluster],
) -> StreamingQuery:
    """Like `write`, for a stream. Returns the started query, which an invalid row ends with an error.

    Args:
        messages: As for `write`.
        checkpoint: Where a restarted query continues; it repeats its unfinished batch. By default a temporary folder.
        output_mode: `append`, `update` or `complete`.
        trigger: The arguments of `DataStreamWriter.trigger`, such as `{"processingTime": "10 seconds"}`.
        qos: As for `write`.
        retain: As for `write`.
        cluster: See `Cluster`.
    """
    records, options = _prepare(messages, qos, retain, cluster)
    if checkpoint is not None:
        options["checkpointLocation"] = str(checkpoint)
    elif messages.sparkSession.conf.get("spark.sql.streaming.checkpointLocation", None) is None:
        options["checkpointLocation"] = _temporary_checkpoint()
    writer = records.writeStream.outputMode(output_mode)
    if trigger:
        writer = writer.trigger(**trigger)
    return writer.format("kafka").options(**options).start()


def _temporary_checkpoint() -> str:
    """A new folder in Spark's scratch space, which Spark removes when it stops."""
    return Path(SparkFiles.getRootDirectory(), f"checkpoint-{uuid.uuid4().hex}").as_uri()


def _prepare(
    messages: DataFrame, qos: int, retain: bool, cluster: Cluster
) -> tuple[DataFrame, dict[str, str]]:
    require_connector(messages.sparkSession)
    kafka, topics = load_cluster(cluster)
    records = encode_messages(messages, qos, retain, check_inbox(kafka, topics))
    return records, {
        **spark_options(kafka),
        **failover_options(kafka),
        "topic": topics.inbox,
        "kafka.acks": "all",
        "kafka.enable.idempotence": "true",  # the producer's own retries neither duplicate nor reorder
        "kafka.max.request.size": str(LARGEST_RECORD_BYTES),
    }
