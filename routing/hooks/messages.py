"""Converts publishes to the typed columns that hooks see, and back.

A hook may change `topic`, `payload` and `user_properties`; the other columns are read-only. Omitted columns keep their
values. `_record` holds the input record and must pass through unchanged.
"""

from collections.abc import Collection

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.header_values import header_number, header_text, header_value, user_properties
from sluicemq.columns.headers import HEADERS_DDL, USER_PROPERTIES_DDL, user_property_header
from sluicemq.columns.validity import is_topic_name
from sluicemq.formats import headers as h
from sluicemq.router_steps.columns.candidates import is_unlisted

WRITABLE = {
    "topic": "string",
    "payload": "binary",
    "user_properties": USER_PROPERTIES_DDL,
}
"""The writable columns and their types."""
SOURCE = "_record"
"""The column that holds the input record."""
_UINT32 = 0xFFFF_FFFF
ORIGINAL = "_original"
"""The column with the published `topic`. If the message is yet to be retained, it also has `value` and `headers`."""
PUBLISH = ("topic", "value", "headers", "partition", "offset", "hits", "timestamp", ORIGINAL)
"""The columns that `as_messages` takes."""


def as_messages(publishes: DataFrame, applies: Column | None = None) -> DataFrame:
    """Publishes with the columns of `PUBLISH` → messages.

    One row in, one row out. A missing or malformed header becomes null, except that `qos` defaults to 0, `retain` to
    false and `user_properties` to empty. Unused columns are never computed.
    Probes, `$` topics and rows for which `applies` is false are marked to bypass the hook.
    """
    headers = F.col("headers")
    bypasses = is_unlisted(F.col("topic"))
    source = F.struct(*PUBLISH, (bypasses if applies is None else bypasses | ~applies).alias("passes_by"))
    return publishes.select(
        "topic",
        F.col("value").alias("payload"),
        F.coalesce(header_number(headers, h.QOS, 2), F.lit(0)).cast("int").alias("qos"),
        F.coalesce(header_value(headers, h.RETAIN) == F.lit(b"1"), F.lit(False)).alias("retain"),
        header_text(headers, h.CLIENT_ID).alias("client_id"),
        header_text(headers, h.NODE).alias("node"),
        header_number(headers, h.PROTOCOL, 5).cast("int").alias("protocol"),
        header_number(headers, h.MESSAGE_EXPIRY, _UINT32).alias("message_expiry"),
        header_number(headers, h.PAYLOAD_FORMAT, 1).cast("int").alias("payload_format"),
        header_text(headers, h.CONTENT_TYPE).alias("content_type"),
        header_text(headers, h.RESPONSE_TOPIC).alias("response_topic"),
        header_value(headers, h.CORRELATION_DATA).alias("correlation_data"),
        user_properties(headers).alias("user_properties"),
        F.col("timestamp").alias("received_at"),
        "partition",
        "offset",
        source.alias(SOURCE),
    )


def as_publishes(messages: DataFrame, changed: Collection[str], kept: Collection[str]) -> DataFrame:
    """Messages → the columns of `PUBLISH`, and `has_topic`: false if the new topic is null or fails `is_topic`.

    One row in, one row out. Probes and `$` topics keep their original values. `hits` stay those of the published topic.

    Args:
        messages: `_record` and the changed columns of `WRITABLE`.
        changed: The names of those columns.
        kept: Other columns to pass through.
    """
    source = F.col(SOURCE)
    passes_by = source["passes_by"]
    columns = {name: source[name] for name in PUBLISH} | {"has_topic": F.lit(True)}
    if "topic" in changed:
        columns["topic"] = F.when(passes_by, source["topic"]).otherwise(F.col("topic"))
        columns["has_topic"] = passes_by | F.coalesce(is_topic(F.col("topic")), F.lit(False))
    if "payload" in changed:
        payload = F.coalesce(F.col("payload").cast("binary"), F.lit(b""))
        columns["value"] = F.when(passes_by, source["value"]).otherwise(payload)
    if "user_properties" in changed:
        others = with_properties(source["headers"], F.col("user_properties"))
        columns["headers"] = F.when(passes_by, source["headers"]).otherwise(others)
    return messages.select(*(column.alias(name) for name, column in columns.items()), *kept)


def is_topic(topic: Column) -> Column:
    """Whether a hook may give a message this topic: a topic name that does not begin with `$`."""
    return is_topic_name(topic) & ~is_unlisted(topic)


def with_properties(headers: Column, properties: Column) -> Column:
    """Replace the user properties in the headers, omitting any with a null name or value."""
    return F.concat(
        F.filter(headers, lambda header: ~F.startswith(header["key"], F.lit(h.USER_PROPERTY))),
        F.transform(
            F.filter(
                F.coalesce(properties, F.array().cast(WRITABLE["user_properties"])),
                lambda pair: pair["name"].isNotNull() & pair["value"].isNotNull(),
            ),
            user_property_header,
        ),
    ).cast(HEADERS_DDL)
