"""Reads presence (docs/presence.md): the changes of clients' states, and who is online now."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Unpack

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.formats.positions import EARLIEST, LATEST, PositionLike
from sluicemq.formats.system_topics import PRESENCE
from sluicemq.spark.cluster import Cluster
from sluicemq.spark.log import read_compacted
from sluicemq.spark.reading import read, read_stream

_CHANGE = (
    "client_id string, state string, reason string, time bigint, node string, user string, connection string,"
    " sequence bigint"
)
_SESSION = "state string, connected_at_ms bigint, node string, user_name string, connection string"
_LATEST_MS = 253_402_214_400_000  # the last day that Python can represent; far larger numbers fail the query


def read_presence(
    spark: SparkSession,
    *,
    start: PositionLike = EARLIEST,
    end: PositionLike = LATEST,
    archive: str | Path | None = None,
    **cluster: Unpack[Cluster],
) -> DataFrame:
    """One row for each change of a client's state. The arguments and errors are those of `read`.

    The columns are client_id, state, reason, time (a timestamp), node, user, connection and sequence, which orders one
    client's rows. There are none unless the cluster has `SLUICEMQ_PRESENCE`.
    """
    return _select_changes(read(spark, PRESENCE, start=start, end=end, archive=archive, **cluster))


def read_presence_stream(
    spark: SparkSession,
    *,
    start: PositionLike = LATEST,
    options: Mapping[str, str] | None = None,
    **cluster: Unpack[Cluster],
) -> DataFrame:
    """Like `read_presence`, as a stream. The arguments and errors are those of `read_stream`."""
    return _select_changes(read_stream(spark, PRESENCE, start=start, options=options, **cluster))


def online_clients(spark: SparkSession, **cluster: Unpack[Cluster]) -> DataFrame:
    """One row for each connected client, anew at each action: client_id, since (a timestamp), node, user, connection.

    It reads the compacted topic of sessions, which changes in one transaction with the presence messages. So it also
    has the clients that connected before the log's retention, or before presence was switched on.
    """
    return _select_connected(read_compacted(spark, "sessions", cluster))


def _select_changes(messages: DataFrame) -> DataFrame:
    """Drops other payloads, which only a producer that writes directly to the log can put on these topics."""
    changes = messages.select(F.inline(F.array(F.from_json(F.col("payload").cast("string"), _CHANGE))))
    is_change = (
        F.col("client_id").isNotNull() & F.col("state").isNotNull() & F.col("time").between(0, _LATEST_MS)
    )
    return changes.where(is_change).withColumn("time", F.timestamp_millis("time"))


def _select_connected(records: DataFrame) -> DataFrame:
    client_id = F.col("key").cast("string")
    is_session = ~client_id.contains("\0")  # the other keys are its subscriptions, wills and so on
    last_value = F.max(F.struct("offset", "value"))["value"].cast("string")
    sessions = (
        records.where(is_session)
        .groupBy(client_id.alias("client_id"))
        .agg(F.from_json(last_value, _SESSION).alias("session"))
    )
    return sessions.where(F.col("session.state") == "connected").select(
        "client_id",
        F.timestamp_millis("session.connected_at_ms").alias("since"),
        "session.node",
        F.col("session.user_name").alias("user"),
        "session.connection",
    )
