"""Adds the columns `data`, `malformed`, `event_time` and `errors` to messages."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import timedelta

from pyspark.errors import PySparkException
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias
from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.spark.payloads.conversion import convert_payload
from sluicemq.spark.payloads.kinds import depth, map_scalars
from sluicemq.spark.payloads.scalars import convert_scalar, rejection
from sluicemq.spark.payloads.sql import NO_ERRORS, error, let, literal, null, result_type, struct, typed_let
from sluicemq.spark.payloads.texts import payload_text

_TEXT, _REASON, _DATA_ERRORS, _GIVEN_TIME, _TIME, _TIME_ERRORS = (
    f"_sluicemq_{number}" for number in range(6)
)
_MOST_PASSES, _PASSES, _PASSES_PER_LEVEL = "spark.sql.analyzer.maxIterations", 200, 20


def add_typed_columns(
    messages: DataFrame,
    own: Callable[[str], str],
    schema: str | T.DataType | None,
    event_time: str | Column | None,
    zone: str | None,
    max_ahead: timedelta | None,
    inflate: bool,
) -> DataFrame:
    """Add `data` and `malformed` with a schema, `event_time` always, and `errors` with a schema or an event time.

    Args:
        messages: From `read_messages`.
        own: The name that one of these columns, or of those in `messages`, has.
        schema: The payloads' type.
        event_time: An expression on all of these columns but `errors`.
        zone: The zone of times that name none; None for the session's.
        max_ahead: How far an event time may be ahead of Kafka's timestamp.
        inflate: Whether to inflate compressed payloads for the schema.

    Raises:
        ValueError: The schema or the zone is invalid, or `inflate` lacks a schema.
    """
    if inflate and schema is None:
        raise ValueError("inflate=True only affects the column `data`: pass a schema, such as 'string'")
    published_at = F.coalesce(own("published_at"), own("timestamp"))
    if schema is None and event_time is None:
        return messages.withColumn(own("event_time"), published_at)
    _check_zone(messages, zone)
    rows = messages
    time = published_at
    errors = []
    if schema is not None:
        text, reason = payload_text(F.col(own("payload")), inflate)
        rows = rows.select("*", text.alias(_TEXT), reason.alias(_REASON))
        rows = _add_data(rows, own, _parse_schema(rows, schema), zone)
        errors.append(_DATA_ERRORS)
    if event_time is not None:
        rows = rows.withColumn(_GIVEN_TIME, F.expr(event_time) if isinstance(event_time, str) else event_time)
        rows = _add_time(rows, own("timestamp"), zone, max_ahead)
        time = F.col(_TIME)
        errors.append(_TIME_ERRORS)
    data = [] if schema is None else [own("data"), own("malformed")]
    return rows.select(
        *messages.columns, *data, time.alias(own("event_time")), F.concat(*errors).alias(own("errors"))
    )


def _add_data(rows: DataFrame, own: Callable[[str], str], kind: T.DataType, zone: str | None) -> DataFrame:
    """Add `data`, `malformed` and `_DATA_ERRORS`, from `_TEXT` and `_REASON`."""
    kind = map_scalars(
        kind,
        lambda scalar: (
            T.StringType() if isinstance(scalar, T.StringType | T.CharType | T.VarcharType) else scalar
        ),
    )
    # Spark's analyzer takes several passes for each nested lambda.
    needed = _PASSES + _PASSES_PER_LEVEL * depth(kind)
    conf = rows.sparkSession.conf
    if needed > int(conf.get(_MOST_PASSES) or 0):
        conf.set(_MOST_PASSES, str(needed))
    errors = f"IF({_TEXT} IS NULL, {error(literal(''), _REASON)}, converted.errors)"
    columns = {
        own("data"): "converted.data",
        own("malformed"): "converted.data IS NULL",
        _DATA_ERRORS: errors,
    }
    converted = convert_payload(_TEXT, kind, zone)
    return _add_fields(rows, typed_let("converted", result_type(kind), converted, struct(**columns)))


def _add_time(rows: DataFrame, received_at: str, zone: str | None, max_ahead: timedelta | None) -> DataFrame:
    """Add `_TIME` and `_TIME_ERRORS`, from `_GIVEN_TIME`."""
    kind = T.TimestampType()
    time = _GIVEN_TIME
    if rows.schema[_GIVEN_TIME].dataType != kind:
        time = let("given", f"CAST({time} AS string)", convert_scalar("given", kind, zone))
    reasons = {f"moment IS NULL AND {_GIVEN_TIME} IS NOT NULL": rejection(kind)}
    if max_ahead is not None:
        micros = max_ahead // timedelta(microseconds=1)
        is_ahead = f"unix_micros(moment) > unix_micros(`{received_at}`) + {micros}"
        reasons[is_ahead] = f"more than {max_ahead.total_seconds():g} s ahead of the time of arrival"
    field = literal("event_time")
    rejected = " ".join(
        f"WHEN {condition} THEN {struct(**{_TIME: 'NULL', _TIME_ERRORS: error(field, literal(reason))})}"
        for condition, reason in reasons.items()
    )
    accepted = struct(**{_TIME: "moment", _TIME_ERRORS: NO_ERRORS})
    return _add_fields(rows, let("moment", time, f"CASE {rejected} ELSE {accepted} END"))


def _add_fields(rows: DataFrame, fields: str) -> DataFrame:
    """Spark does not push a condition through a generator. It would copy the expression into it, for each use."""
    return rows.selectExpr("*", f"inline(array({fields}))")


def _parse_schema(rows: DataFrame, schema: str | T.DataType) -> T.DataType:
    """Parse a type, such as `array<double>`, or a list of fields."""
    if isinstance(schema, T.DataType):
        return schema
    if str(schema).lstrip().startswith("{"):  # as text, or as a dict
        raise ValueError(
            "the schema looks like a JSON Schema: write Spark's DDL instead, like 'power double, unit string'"
        )
    ddl = schema if re.match(r"\s*\w+\s*($|[<(])", schema) else f"struct<{schema}\n>"
    try:
        typed = F.expr(null(ddl)) if "${" in ddl else F.lit(None).cast(ddl)
        return rows.sparkSession.range(0).select(typed).schema[0].dataType
    except PySparkException as failure:
        cause = str(failure).strip().partition("\n")[0]
        raise ValueError(f"the schema {schema!r} is invalid: {cause}") from None


def _check_zone(rows: DataFrame, zone: str | None) -> None:
    if zone is not None:
        sample = f"try_cast({literal('2000-01-01 00:00:00 ' + zone)} AS timestamp) IS NULL"
        if not zone.strip() or rows.sparkSession.sql(f"SELECT {sample}").collect()[0][0]:
            raise ValueError(f"the time zone {zone!r} is unknown: write one like 'Europe/Berlin' or '+01:00'")
