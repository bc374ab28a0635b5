"""Decodes `tbmq.msg.all` into typed columns for analysis. The router uses `read_publishes` instead."""

from __future__ import annotations

import operator
from functools import lru_cache, reduce

from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.header_values import (
    as_number,
    as_text,
    header_number,
    header_or,
    header_text,
    header_value,
    user_properties,
)
from sluicemq.columns.headers import USER_PROPERTIES_DDL, in_band_routes, known_headers, single_routes
from sluicemq.columns.validity import is_utf8
from sluicemq.formats import headers as h
from sluicemq.formats.headers import WILL
from sluicemq.formats.message_table import HIGHEST_AT_MS, PROBE_KEY

_UINT32 = 0xFFFF_FFFF


def read_messages(records: DataFrame) -> DataFrame:
    """Decode records: key, value, headers, partition, offset, timestamp → sluicemq.formats.message_table.

    Drops probes, records with a null, empty or malformed key, and all other columns. Malformed headers become null.
    Works on batches and streams.

    Args:
        records: From Spark's Kafka source with `includeHeaders`, or the archive.
    """
    topic = F.col("key").cast("string")
    is_message = F.col("key").isNotNull() & (F.octet_length("key") > 0) & is_utf8(topic) & ~_is_probe(topic)
    return records.where(is_message).select(
        topic.alias("topic"),
        F.coalesce("value", F.lit(b"")).alias("payload"),
        *_header_columns(records.sparkSession),
        F.col("partition").cast("int").alias("partition"),
        F.col("offset").cast("bigint").alias("offset"),
        "timestamp",
    )


@lru_cache(maxsize=1)
def _header_columns(_spark: SparkSession) -> tuple[Column, ...]:
    """Built once for a session, because that takes over a thousand calls into its JVM."""
    return tuple(value.alias(name) for name, value in decoded_headers(F.col("headers")).items())


def decoded_headers(headers: Column) -> dict[str, Column]:
    """The columns of `read_messages` that come from headers, by name."""
    is_plain, plain = _plain(headers)
    searched = _searched(known_headers(headers))
    return {name: F.when(is_plain, plain.get(name)).otherwise(value) for name, value in searched.items()}


def _searched(headers: Column) -> dict[str, Column]:
    """The columns of any headers, in any order."""
    return {
        "qos": header_or(headers, h.QOS, header_number(headers, h.QOS, 2), 0).cast("int"),
        "retain": header_value(headers, h.RETAIN).eqNullSafe(F.lit(b"1")),
        "client_id": header_or(headers, h.CLIENT_ID, header_text(headers, h.CLIENT_ID), ""),
        "node": header_or(headers, h.NODE, header_text(headers, h.NODE), ""),
        "protocol": header_or(headers, h.PROTOCOL, header_number(headers, h.PROTOCOL, 5), 5).cast("int"),
        "user_properties": user_properties(headers),
        "content_type": header_text(headers, h.CONTENT_TYPE),
        "response_topic": header_text(headers, h.RESPONSE_TOPIC),
        "correlation_data": header_value(headers, h.CORRELATION_DATA),
        "payload_format": header_number(headers, h.PAYLOAD_FORMAT, 1).cast("int"),
        "message_expiry": header_number(headers, h.MESSAGE_EXPIRY, _UINT32),
        "published_at": F.timestamp_millis(header_number(headers, h.PUBLISHED_AT, HIGHEST_AT_MS)),
        "will": header_text(headers, WILL),
        "routes": single_routes(in_band_routes(headers)),
    }


def _plain(headers: Column) -> tuple[Column, dict[str, Column]]:
    """Whether a record has only the five headers that every gateway writes, and then its columns that are not null.

    Most records do, and reading them by position is several times faster than searching for each column.
    """
    order = (h.CLIENT_ID, h.NODE, h.PROTOCOL, h.QOS, h.RETAIN)
    client_id, node, protocol, qos, retain = (F.get(headers, place)["value"] for place in range(len(order)))
    is_plain = reduce(
        operator.and_,
        (F.get(headers, place)["key"] == name for place, name in enumerate(order)),
        F.size(headers) == len(order),
    )
    return is_plain, {
        "qos": _digit(qos, 2),
        "retain": retain.eqNullSafe(F.lit(b"1")),
        "client_id": as_text(client_id),
        "node": as_text(node),
        "protocol": _digit(protocol, 5),
        "user_properties": F.array().cast(USER_PROPERTIES_DDL),
    }


def _digit(value: Column, highest: int) -> Column:
    """Compares bytes first, which is far cheaper than parsing."""
    number = F.when(value == F.lit(str(highest).encode()), highest)
    for digit in reversed(range(highest)):
        number = number.when(value == F.lit(str(digit).encode()), digit)
    return number.otherwise(as_number(as_text(value), highest).cast("int"))


def without_probes(records: DataFrame) -> DataFrame:
    """Filter out probes and markers."""
    return records.where(~F.coalesce(_is_probe(F.col("key").cast("string")), F.lit(False)))


def _is_probe(topic: Column) -> Column:
    """Whether a key has the probe prefix, which no MQTT topic can have."""
    return F.startswith(topic, F.lit(PROBE_KEY[0]))
