"""Converts the text of one value to a scalar type. A result is null unless the text means exactly that value."""

from __future__ import annotations

from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.spark.payloads.sql import Scope, literal

DATE_PATTERN = r"[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}"
# Spark's cast also accepts `23:59`, as a time of today.
_DATE = literal(rf"\A{DATE_PATTERN}(?:[T ][0-9]|\z)")
_WITHOUT_ZONE = literal(rf"\A{DATE_PATTERN}(?:[T ][0-9:.]++)?\z")
_WITHOUT_SECONDS = literal(rf"\A({DATE_PATTERN}[T ][0-9]{{2}}:[0-9]{{2}})(?=[Z+-])")
_EPOCH_UNITS = ((-1e10, 1e10, "1000000"), (3e11, 1e13, "1000"), (3e14, 1e16, "1"), (3e17, 1e19, "0.001"))
"""The range of Unix times that have each unit, and its microseconds. All end in 2286; the last three begin in 1979."""
_LARGEST: dict[T.DataType, str] = {
    T.DoubleType(): "1.7976931348623157E308D",
    T.FloatType(): "3.4028234663852886E38D",
}
_LARGEST_EXACT = 2**53


def convert_scalar(scope: Scope, text: str, kind: T.DataType, zone: str | None) -> tuple[str, str]:
    """An expression for the value of `text`, and the reason to give if that is null."""
    name = kind.simpleString()
    if isinstance(kind, T.StringType) or name == "variant":
        return text, ""
    if isinstance(kind, T.NumericType):
        number = f"IF({_ends_in_digit(text)}, {text}, NULL)"
        return _convert_number(scope, number, kind), f"not a number of type {name}"
    if isinstance(kind, T.BooleanType):
        return (
            f"CASE WHEN lower({text}) IN ('true', '1', 'on', 'yes') THEN true"
            f" WHEN lower({text}) IN ('false', '0', 'off', 'no') THEN false END"
        ), "not a boolean"
    if isinstance(kind, T.TimestampType):
        return _convert_time(text, zone), "not a date with a time, or a Unix time"
    if isinstance(kind, T.DateType | T.TimestampNTZType):
        return f"IF({text} RLIKE {_DATE}, try_cast({text} AS {name}), NULL)", "not a date"
    if isinstance(kind, T.BinaryType):
        return f"try_to_binary({text}, 'base64')", "not Base64"
    return f"try_cast({text} AS {name})", f"not of type {name}"


def _ends_in_digit(text: str) -> str:
    """Spark's cast also accepts Java's suffixes, and would read `70F` as 70."""
    return f"right({text}, 1) <= '9'"


def _convert_number(scope: Scope, number: str, kind: T.NumericType) -> str:
    name = kind.simpleString()
    if kind in _LARGEST:
        value = scope.bind(f"try_cast({number} AS {name})")
        return f"IF(abs({value}) <= {_LARGEST[kind]}, {value}, NULL)"
    if isinstance(kind, T.DecimalType):
        return f"try_cast({number} AS {name})"
    number = scope.bind(number)
    real = f"try_cast({number} AS double)"  # such as 5.0 or 1e3
    whole = f"IF({real} = rint({real}) AND abs({real}) < {_LARGEST_EXACT}, try_cast({real} AS {name}), NULL)"
    return f"coalesce(try_cast({number} AS {name}), {whole})"


def _convert_time(text: str, zone: str | None) -> str:
    size = f"try_cast({text} AS double)"
    micros = f"CAST(round(try_cast({text} AS decimal(29,9)) * {{}}) AS bigint)"
    units = " ".join(
        f"WHEN {size} >= {low}D AND {size} < {high}D THEN {micros.format(unit)}"
        for low, high, unit in _EPOCH_UNITS
    )
    with_seconds = f"regexp_replace({text}, {_WITHOUT_SECONDS}, {literal('$1:00')})"
    written = f"coalesce(try_cast({text} AS timestamp), try_cast({with_seconds} AS timestamp))"
    if zone is not None:
        zoned = f"CAST(try_cast({text} AS timestamp_ntz) AS string) || {literal(' ' + zone)}"
        written = f"IF({text} RLIKE {_WITHOUT_ZONE}, try_cast({zoned} AS timestamp), {written})"
    return (
        f"CASE WHEN {text} RLIKE {_DATE} THEN {written}"
        f" WHEN {_ends_in_digit(text)} THEN timestamp_micros(CASE {units} END) END"
    )
