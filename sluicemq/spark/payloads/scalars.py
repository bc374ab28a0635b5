"""Converts the text of one value to a scalar type. A result is null unless the text means exactly that value."""

from __future__ import annotations

from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.spark.payloads.sql import let, literal

_DAY = r"[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}"
# Spark's cast also accepts `23:59`, as a time of today.
_DATE = literal(rf"\A{_DAY}(?:[T ][0-9]|\z)")
_WITHOUT_ZONE = literal(rf"\A{_DAY}(?:[T ][0-9:.]++)?\z")
_WITHOUT_SECONDS = literal(rf"\A({_DAY}[T ][0-9]{{2}}:[0-9]{{2}})(?=[Z+-])")
_EPOCH_UNITS = ((-1e10, 1e10, "1000000"), (3e11, 1e13, "1000"), (3e14, 1e16, "1"), (3e17, 1e19, "0.001"))
"""The range of Unix times that have each unit, and its microseconds. All end in 2286; the last three begin in 1979."""
_LARGEST: dict[T.DataType, str] = {
    T.DoubleType(): "1.7976931348623157E308D",
    T.FloatType(): "3.4028234663852886E38D",
}
_LARGEST_EXACT = 2**53
_REJECTIONS = {
    "boolean": "not a boolean",
    "timestamp": "not a date with a time, or a Unix time",
    "date": "not a date",
    "timestamp_ntz": "not a date",
    "binary": "not Base64",
    "array": "not exactly one JSON array",
    "map": "not exactly one JSON object",
    "struct": "not exactly one JSON object",
    "variant": "not exactly one JSON value",
}


def convert_scalar(text: str, kind: T.DataType, zone: str | None) -> str:
    """An expression for the value of `text`, which it evaluates several times."""
    name = kind.simpleString()
    if isinstance(kind, T.StringType):
        return text
    if isinstance(kind, T.NumericType):
        return f"CASE WHEN {_ends_in_digit(text)} THEN {_convert_number(text, kind)} END"
    if isinstance(kind, T.BooleanType):
        return (
            f"CASE WHEN lower({text}) IN ('true', '1', 'on', 'yes') THEN true"
            f" WHEN lower({text}) IN ('false', '0', 'off', 'no') THEN false END"
        )
    if isinstance(kind, T.TimestampType):
        return _convert_time(text, zone)
    if isinstance(kind, T.DateType | T.TimestampNTZType):
        return f"CASE WHEN {text} RLIKE {_DATE} THEN try_cast({text} AS {name}) END"
    if isinstance(kind, T.BinaryType):
        return f"try_to_binary({text}, 'base64')"
    return f"try_cast({text} AS {name})"


def rejection(kind: T.DataType) -> str:
    """The reason to give for a text that has no value of this type."""
    name = kind.simpleString()
    if isinstance(kind, T.NumericType):
        return f"not a number of type {name}"
    return _REJECTIONS.get(kind.typeName(), f"not of type {name}")


def _ends_in_digit(text: str) -> str:
    """Spark's cast also accepts Java's suffixes, and would read `70F` as 70."""
    return f"substr({text}, -1) <= '9'"


def _convert_number(text: str, kind: T.NumericType) -> str:
    name = kind.simpleString()
    value = f"try_cast({text} AS {name})"
    if kind in _LARGEST:
        return let("number", value, f"CASE WHEN abs(number) <= {_LARGEST[kind]} THEN number END")
    if isinstance(kind, T.DecimalType):
        return value
    real = f"try_cast({text} AS double)"  # such as 5.0 or 1e3
    is_whole = f"{real} = rint({real}) AND abs({real}) < {_LARGEST_EXACT}D"
    return f"coalesce({value}, CASE WHEN {is_whole} THEN try_cast({real} AS {name}) END)"


def _convert_time(text: str, zone: str | None) -> str:
    units = " ".join(
        f"WHEN number >= {low}D AND number < {high}D THEN {unit}" for low, high, unit in _EPOCH_UNITS
    )
    unit = let("number", f"try_cast({text} AS double)", f"CASE {units} END")
    micros = f"CAST(round({unit} * try_cast({text} AS decimal(29,9))) AS bigint)"
    with_seconds = f"regexp_replace({text}, {_WITHOUT_SECONDS}, {literal('$1:00')})"
    written = f"coalesce(try_cast({text} AS timestamp), try_cast({with_seconds} AS timestamp))"
    if zone is not None:
        zoned = f"CAST(try_cast({text} AS timestamp_ntz) AS string) || {literal(' ' + zone)}"
        written = f"IF({text} RLIKE {_WITHOUT_ZONE}, try_cast({zoned} AS timestamp), {written})"
    return (
        f"CASE WHEN {text} RLIKE {_DATE} THEN {written}"
        f" WHEN {_ends_in_digit(text)} THEN timestamp_micros({micros}) END"
    )
