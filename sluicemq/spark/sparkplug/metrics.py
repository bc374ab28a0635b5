"""Decodes Sparkplug B in Spark. Each edge node's messages pass through one `EdgeNode`, in order."""

from __future__ import annotations

import itertools
import sys
from collections.abc import Iterable, Iterator
from datetime import timedelta
from functools import partial
from importlib.util import find_spec
from typing import Any

from pyspark import cloudpickle
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.filters import NamedFilter
from sluicemq.formats import compression
from sluicemq.formats.sparkplug_topics import CERTIFICATES
from sluicemq.spark.selection import MAX_AHEAD
from sluicemq.spark.sparkplug.nodes import ROW_COLUMNS, EdgeNode, Message, Row
from sluicemq.spark.sparkplug.protocol import Parser

_TOPICS = NamedFilter.parse("spBv1.0/+group/+message_type/+node/#device")
_NAMES = [column.split()[0] for column in ROW_COLUMNS.split(",")]
_FIRST = ("group", "node", "device", "name", "time", "datatype")
_ROWS_AT_ONCE = 10_000
_Certificates = dict[tuple[str, str], list[Message]]
"""By group and node."""


def sparkplug_metrics(
    messages: DataFrame, *, max_ahead: timedelta | None = MAX_AHEAD, births: DataFrame | None = None
) -> DataFrame:
    """One row for each metric of the Sparkplug B messages in a batch or a stream (docs/sparkplug.md).

    It runs Python, so executors need protobuf, pandas and pyarrow. A stream keeps the births in its checkpoint.

    Args:
        messages: From `read` or `read_stream`, with all message types of each edge node. Other topics are ignored.
        max_ahead: A `time` that is further ahead of Kafka's timestamp is rejected. None accepts any.
        births: `retained(spark, "$sparkplug/certificates/#")`, for nodes that were born before `messages` begin.
            They are collected now, and sent to the executors.
    """
    if find_spec("google") is None or find_spec("google.protobuf") is None:
        raise ModuleNotFoundError("Sparkplug B needs protobuf: pip install protobuf", name="google.protobuf")
    for module in (sys.modules[str(__package__)], compression):
        cloudpickle.register_pickle_by_value(module)  # type: ignore[no-untyped-call]
    certificates = {} if births is None else _certificates(births)
    given = _select_sparkplug(messages)
    rows = _stream_rows(given, certificates) if given.isStreaming else _batch_rows(given, certificates)
    return _typed(rows, max_ahead)


def _select_sparkplug(messages: DataFrame) -> DataFrame:
    topic = F.col("topic")
    return messages.where(_TOPICS.matches(topic)).select(
        *(_TOPICS.level(topic, name).alias(name) for name in ("group", "node", "device", "message_type")),
        "partition",
        "offset",
        F.unix_millis("timestamp").alias("timestamp"),
        "payload",
    )


def _certificates(births: DataFrame) -> _Certificates:
    if births.isStreaming:
        raise ValueError("births is a stream: pass the result of retained()")
    own_topics = births.withColumn("topic", F.substring_index("topic", CERTIFICATES, -1))
    certificates: _Certificates = {}
    for row in _select_sparkplug(own_topics).where("message_type IN ('NBIRTH', 'DBIRTH')").collect():
        fields: dict[str, Any] = row.asDict() | {"payload": bytes(row.payload), "at_ms": row.timestamp}
        birth = Message(**fields)
        certificates.setdefault((birth.group, birth.node), []).append(birth)
    return certificates


def _batch_rows(messages: DataFrame, certificates: _Certificates) -> DataFrame:
    """Sorted and not grouped, so that no node's messages have to fit into memory."""
    so_far = Window.partitionBy("group", "node", "partition").orderBy("offset")
    ordered = (
        messages.repartition("group", "node")
        .withColumn("at_ms", F.max("timestamp").over(so_far))
        .sortWithinPartitions("group", "node", "at_ms", "partition", "offset")
    )
    return ordered.mapInPandas(partial(_decode_batch, Parser(), certificates), ROW_COLUMNS)


def _decode_batch(parse: Parser, certificates: _Certificates, frames: Iterable[Any]) -> Iterator[Any]:
    by_node = itertools.groupby(_messages(frames), lambda message: message[:2])
    rows = (EdgeNode(parse, None, certificates.get(node, ())).rows(messages) for node, messages in by_node)
    yield from _frames(parse, itertools.chain.from_iterable(rows))


def _stream_rows(messages: DataFrame, certificates: _Certificates) -> DataFrame:
    return messages.groupBy("group", "node").applyInPandasWithState(
        partial(_decode_micro_batch, Parser(), certificates),
        ROW_COLUMNS,
        "state string",
        "append",
        "NoTimeout",
    )


def _decode_micro_batch(
    parse: Parser, certificates: _Certificates, key: Any, frames: Iterable[Any], state: Any
) -> Iterator[Any]:
    import pandas as pd

    messages = pd.concat(frames, ignore_index=True).sort_values(["partition", "offset"])
    messages["at_ms"] = messages.groupby("partition")["timestamp"].cummax()
    node = EdgeNode(parse, state.get[0] if state.exists else None, certificates.get(tuple(key), ()))
    yield from _frames(parse, node.rows(_messages([messages.sort_values("at_ms", kind="stable")])))
    state.update((node.to_json(),))


def _messages(frames: Iterable[Any]) -> Iterator[Message]:
    for frame in frames:
        yield from map(Message, *(frame[name].tolist() for name in Message._fields))


def _frames(parse: Parser, rows: Iterator[Row]) -> Iterator[Any]:
    import pandas as pd

    while some := list(_next_rows(parse, rows)):
        # As objects, because pandas would turn integers with nulls into floats.
        yield pd.DataFrame(some, columns=_NAMES, dtype=object)


def _next_rows(parse: Parser, rows: Iterator[Row]) -> Iterator[Row]:
    """Those of one frame. It ends early after large inflated payloads, which would add up in memory."""
    limit = parse.inflated_bytes + compression.MAX_INFLATED_BYTES
    for row in itertools.islice(rows, _ROWS_AT_ONCE):
        yield row
        if parse.inflated_bytes > limit:
            return


def _typed(rows: DataFrame, max_ahead: timedelta | None) -> DataFrame:
    columns = {
        name: F.col(name) for name in (*_FIRST, *(n for n in _NAMES if n.startswith("value_")), *_NAMES)
    }
    if max_ahead is not None:
        is_ahead = F.col("time") > F.col("timestamp") + max_ahead // timedelta(milliseconds=1)
        reason = f"the time is more than {max_ahead.total_seconds():g} s ahead of the time of arrival"
        columns["time"] = F.when(~is_ahead, F.col("time"))
        columns["error"] = F.coalesce("error", F.when(is_ahead, reason))
    for name in ("time", "value_time", "timestamp"):
        columns[name] = F.timestamp_millis(columns[name])
    for name in ("properties", "parameters"):
        columns[name] = F.from_json(name, "map<string, string>")
    return rows.select(*(column.alias(name) for name, column in columns.items()))
