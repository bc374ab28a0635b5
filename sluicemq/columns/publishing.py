"""Encodes rows as records of `tbmq.msg.inbox` with native expressions."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias
from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.columns.headers import USER_PROPERTIES_DDL, header, header_bytes, user_property_header
from sluicemq.columns.published import COLUMNS, HIGHEST, REJECTION, published_columns
from sluicemq.columns.validity import is_mqtt_string, is_topic_name
from sluicemq.formats.system_topics import SYSTEM_PREFIX
from sluicemq.formats.topics import DELAYED_PREFIX, EXCLUSIVE_PREFIX, MAX_DELAY, MAX_TOPIC_BYTES

ORDER, PROBLEM = "order", "problem"

_RESERVED = "|".join(map(re.escape, (SYSTEM_PREFIX, EXCLUSIVE_PREFIX, DELAYED_PREFIX)))
_DELAY = f"\\A{re.escape(DELAYED_PREFIX)}([0-9]{{1,10}})/"
_SHOWN_CHARACTERS = 200


def encode_messages(
    messages: DataFrame, qos: int, retain: bool, max_bytes: int, order_by: Sequence[str | Column] = ()
) -> DataFrame:
    """`check_messages` without `problem`: an invalid row fails its task with an error that shows its topic."""
    rows = check_messages(messages, qos, retain, max_bytes, order_by)
    problem = F.col(PROBLEM)
    # As JSON, so that control characters are escaped.
    shown = F.regexp_replace(F.to_json(F.array(F.substring("key", 1, _SHOWN_CHARACTERS))), "\\A.|.\\z", "")
    error = F.raise_error(F.concat(F.lit(REJECTION), shown, F.lit(": "), problem))
    return rows.withColumn("key", F.when(problem.isNull(), F.col("key")).otherwise(error)).drop(PROBLEM)


def check_messages(
    messages: DataFrame,
    qos: int,
    retain: bool,
    max_bytes: int,
    order_by: Sequence[str | Column] = (),
    keep: Sequence[str] = (),
) -> DataFrame:
    """The columns of `COLUMNS` → key, value, headers, and `problem`: why the row is invalid, or null.

    Args:
        messages: One row per message.
        qos: Replaces a missing or null `qos`.
        retain: Replaces a missing or null `retain`.
        max_bytes: The largest message.
        order_by: Columns or SQL expressions, which are added as the struct `order`.
        keep: Further columns to pass on.

    Raises:
        ValueError: A column is missing or has the wrong type, or `qos` is invalid.
    """
    if qos not in (0, 1, 2):
        raise ValueError(f"qos is {qos!r}: use 0, 1 or 2")
    given = _typed(messages, published_columns(messages.schema))
    given["qos"] = F.coalesce(given.get("qos", F.lit(None)), F.lit(int(qos)))
    given["retain"] = F.coalesce(given.get("retain", F.lit(None)), F.lit(bool(retain))).cast("int")
    keys = [F.expr(key) if isinstance(key, str) else key for key in order_by]
    others = {name: messages[name] for name in keep} | ({ORDER: F.struct(*keys)} if keys else {})
    typed = messages.select(*(column.alias(name) for name, column in (given | others).items()))
    rows = typed.withColumn("headers", message_headers(list(given)))

    problem = F.coalesce(*(F.when(~is_valid, why) for is_valid, why in _checks(list(given), max_bytes)))
    return rows.select(
        F.col("topic").alias("key"),
        F.col("payload").alias("value"),
        "headers",
        problem.alias(PROBLEM),
        *others,
    )


def _typed(messages: DataFrame, fields: Mapping[str, T.StructField]) -> dict[str, Column]:
    columns = {name: messages[field.name] for name, field in fields.items()}
    payload = columns["payload"]
    kind = fields["payload"].dataType
    if isinstance(kind, T.StructType | T.MapType | T.ArrayType) or kind.typeName() == "variant":
        payload = F.to_json(payload)
    elif isinstance(kind, T.DoubleType | T.FloatType):
        payload = _plain_number(payload)
    elif not isinstance(kind, T.BinaryType):
        payload = payload.cast("string")
    columns["payload"] = F.coalesce(payload.cast("binary"), F.lit(b""))
    for name in columns.keys() & {"topic", "content_type", "response_topic"}:
        columns[name] = columns[name].cast("string")
    if (pairs := columns.get("user_properties")) is not None:
        pairs = F.map_entries(pairs) if isinstance(fields["user_properties"].dataType, T.MapType) else pairs
        columns["user_properties"] = F.coalesce(
            pairs.cast(USER_PROPERTIES_DDL), F.array().cast(USER_PROPERTIES_DDL)
        )
    return columns


def _plain_number(number: Column) -> Column:
    """A number as text. As in JavaScript, it has an exponent only below 1e-6 and from 1e21; Java starts at 1e7."""
    text = number.cast("string")
    size = F.abs(text.cast("double"))
    digits = F.when((size >= 1e7) & (size < 1e21), text.cast("decimal(38,16)").cast("string")).when(
        (size >= 1e-6) & (size < 1e-3), text.cast("decimal(38,30)").cast("string")
    )
    return F.coalesce(F.regexp_replace(digits, "(\\.[0-9]+?)0*\\z", "$1"), text)


def message_headers(columns: list[str]) -> Column:
    """The headers of these typed `COLUMNS`, each named like its column with a hyphen. Null values have none."""
    plain = [
        name for name in COLUMNS if name in columns and name not in ("topic", "payload", "user_properties")
    ]
    values = (F.col(name) if name == "correlation_data" else F.col(name).cast("string") for name in plain)
    headers = F.array(
        *(header(name.replace("_", "-"), value) for name, value in zip(plain, values, strict=True))
    )
    if plain != ["qos", "retain"]:  # before Spark 4.3, a lambda disables code generation
        headers = F.filter(headers, lambda header: header["value"].isNotNull())
    if "user_properties" not in columns:
        return headers
    return F.concat(headers, F.transform("user_properties", user_property_header))


def _checks(columns: list[str], max_bytes: int) -> Iterator[tuple[Column, Column]]:
    """Conditions, each with the reason to give if it is false. Null counts as true."""
    topic = F.col("topic")
    delay = F.when(topic.rlike(_DELAY), F.regexp_extract(topic, _DELAY, 1).cast("long"))
    target = F.when(delay <= MAX_DELAY, F.regexp_replace(topic, _DELAY, "")).otherwise(topic)
    name_rule = f"must have 1 to {MAX_TOPIC_BYTES} bytes of UTF-8, without +, # or U+0000"
    yield topic.isNotNull() & is_topic_name(topic), F.lit(f"a topic {name_rule}")
    yield (
        ~topic.startswith("$") | ~target.rlike(f"\\A({_RESERVED}|\\z)"),
        F.lit(f"the topic is reserved, or is not {DELAYED_PREFIX}<seconds up to {MAX_DELAY}>/<topic>"),
    )
    for name in sorted(HIGHEST.keys() & set(columns)):
        why = F.concat(F.lit(f"{name} is "), F.col(name).cast("string"), F.lit(f"; use 0 to {HIGHEST[name]}"))
        yield F.col(name).between(0, HIGHEST[name]), why
    text_rule = f"must have at most {MAX_TOPIC_BYTES} bytes of UTF-8, without U+0000"
    if "response_topic" in columns:
        yield is_topic_name(F.col("response_topic")), F.lit(f"response_topic {name_rule}")
    if "content_type" in columns:
        yield is_mqtt_string(F.col("content_type")), F.lit(f"content_type {text_rule}")
    if "correlation_data" in columns:
        fits = F.octet_length("correlation_data") <= MAX_TOPIC_BYTES
        yield fits, F.lit(f"correlation_data must have at most {MAX_TOPIC_BYTES} bytes")
    size = F.octet_length(topic) + F.octet_length("payload")
    if "user_properties" in columns:
        are_texts = F.forall(
            "user_properties", lambda pair: is_mqtt_string(pair["name"]) & is_mqtt_string(pair["value"])
        )
        yield F.coalesce(are_texts, F.lit(False)), F.lit(f"a user property must not be null, and {text_rule}")
        size += header_bytes(F.col("headers"))
    yield (
        size <= max_bytes,
        F.concat(
            F.lit("it has "), size.cast("string"), F.lit(f" bytes, and the packet limit is {max_bytes}")
        ),
    )
