"""Adds the columns `data`, `malformed`, `event_time` and `errors` to messages."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import timedelta

from pyspark.errors import PySparkException
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias
from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.columns.validity import is_utf8
from sluicemq.spark.payloads.containers import NO_ERRORS, WHOLE, Converted, Converter, error
from sluicemq.spark.payloads.sql import Scope, literal


def add_typed_columns(
    messages: DataFrame,
    own: Callable[[str], str],
    schema: str | T.DataType | None,
    event_time: str | Column | None,
    zone: str | None,
    max_ahead: timedelta | None,
) -> DataFrame:
    """Add `data` and `malformed` with a schema, `event_time` always, and `errors` with a schema or an event time.

    Args:
        messages: From `read_messages`.
        own: The name that one of these columns, or of those in `messages`, has.
        schema: The payloads' type.
        event_time: An expression on all of these columns but `errors`.
        zone: The zone of times that name none; None for the session's.
        max_ahead: How far an event time may be ahead of Kafka's timestamp.

    Raises:
        ValueError: The schema or the zone is invalid.
    """
    published_at = F.coalesce(own("published_at"), own("timestamp"))
    if schema is None and event_time is None:
        return messages.withColumn(own("event_time"), published_at)
    _check_zone(messages, zone)
    converter, rows = Converter(Scope(), zone), messages
    added: dict[str, Column] = {}
    errors = []
    if schema is not None:
        rows, data = _convert_payload(rows, converter, F.col(own("payload")), _parse_schema(rows, schema))
        rows = rows.withColumns(
            {own("data"): F.expr(data.value), own("malformed"): F.expr(data.value).isNull()}
        )
        added = {name: F.col(own(name)) for name in ("data", "malformed")}
        errors.append(data.errors)
    added["event_time"] = published_at
    if event_time is not None:
        given = F.expr(event_time) if isinstance(event_time, str) else event_time
        rows, time = _convert_event_time(rows, converter, given, own("timestamp"), max_ahead)
        added["event_time"] = F.expr(time.value)
        errors.append(time.errors)
    added["errors"] = F.concat(*map(F.expr, errors))
    # Spark does not push a condition through a generator. It would copy all these expressions into it, for each use.
    together = F.struct(*(column.alias(own(name)) for name, column in added.items()))
    return rows.select(*messages.columns, F.inline(F.array(together)))


def _convert_payload(
    rows: DataFrame, converter: Converter, payload: Column, kind: T.DataType
) -> tuple[DataFrame, Converted]:
    scope = converter.scope
    text, size = scope.variable(), scope.variable()
    cast = payload.cast("string")
    rows = rows.withColumns({text: F.when((cast != "") & is_utf8(cast), cast), size: F.octet_length(payload)})
    value, errors = converter.payload(text, kind)
    unreadable = error(WHOLE, f"IF({size} = 0, 'empty', 'not UTF-8')")
    return scope.add_columns(rows), Converted(value, f"IF({text} IS NULL, {unreadable}, {errors})")


def _convert_event_time(
    rows: DataFrame, converter: Converter, given: Column, received_at: str, max_ahead: timedelta | None
) -> tuple[DataFrame, Converted]:
    scope, path = converter.scope, literal("event_time")
    name = scope.variable()
    rows = rows.withColumn(name, given)
    value, errors = name, NO_ERRORS
    if not isinstance(rows.select(name).schema[0].dataType, T.TimestampType):
        value, errors = converter.value(f"CAST({name} AS string)", T.TimestampType(), path)
    if max_ahead is not None:
        micros = max_ahead // timedelta(microseconds=1)
        is_ahead = f"unix_micros({value}) > unix_micros(`{received_at}`) + {micros}"
        reason = literal(f"more than {max_ahead.total_seconds():g} s ahead of the time of arrival")
        value, errors = f"IF({is_ahead}, NULL, {value})", f"IF({is_ahead}, {error(path, reason)}, {errors})"
    return scope.add_columns(rows), Converted(value, errors)


def _parse_schema(rows: DataFrame, schema: str | T.DataType) -> T.DataType:
    """Parse a type, such as `array<double>`, or a list of fields."""
    if not isinstance(schema, str):
        return schema
    ddl = schema if re.match(r"\s*\w+\s*($|[<(])", schema) else f"struct<{schema}\n>"
    try:
        return rows.sparkSession.range(0).select(F.lit(None).cast(ddl)).schema[0].dataType
    except PySparkException as failure:
        cause = str(failure).strip().partition("\n")[0]
        raise ValueError(f"the schema {schema!r} is invalid: {cause}") from None


def _check_zone(rows: DataFrame, zone: str | None) -> None:
    if zone is not None:
        sample = f"try_cast({literal('2000-01-01 00:00:00 ' + zone)} AS timestamp) IS NULL"
        if not zone.strip() or rows.sparkSession.sql(f"SELECT {sample}").collect()[0][0]:
            raise ValueError(f"the time zone {zone!r} is unknown: write one like 'Europe/Berlin' or '+01:00'")
