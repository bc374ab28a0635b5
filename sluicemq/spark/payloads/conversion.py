"""Converts the text of a payload to its value and its errors."""

from __future__ import annotations

from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.spark.payloads.kinds import children, depth, is_variant, map_scalars, parsed_as, walk
from sluicemq.spark.payloads.plain import STRING, plain_pattern
from sluicemq.spark.payloads.rewriting import parse_rewritten
from sluicemq.spark.payloads.scalars import convert_scalar, rejection
from sluicemq.spark.payloads.sql import ERRORS, NO_ERRORS, error, let, literal, parse, struct, typed_let

PADDING = " \t\r\n\0\ufeff"
"""What may surround a payload. C programs send their terminator, and editors add a byte order mark."""
NOT_FINITE = r"(?i:[+-]?(?:nan|infinity|inf|ovf))\b"
"""As C and Arduino print these numbers, which JSON does not have."""

_LONG_FRACTION = r"-?(?=[0-9.]{17})[0-9]++\.[0-9]++(?:[eE][+-]?[0-9]++)?"
"""As text, the parser would round it to a double."""


def result_type(kind: T.DataType) -> T.StructType:
    """A struct of `data` and `errors`."""
    return T.StructType().add("data", kind).add("errors", ERRORS)


def convert_payload(text: str, kind: T.DataType, zone: str | None) -> str:
    """A value of `result_type(kind)`, except for the names of its fields."""
    trimmed = f"trim(BOTH {literal(PADDING)} FROM {text})"
    if children(kind):
        return _convert_container(text, _quote_numbers(trimmed, kind), kind, zone)
    if is_variant(kind):
        value = f"coalesce({parse(text, kind)}, {parse(_quote_numbers(trimmed, kind), kind)})"
    else:
        unquoted = parse("""CASE WHEN startswith(trimmed, '"') THEN trimmed END""", T.StringType())
        content = let("trimmed", trimmed, f"coalesce({unquoted}, trimmed)")
        value = let("content", content, convert_scalar("content", kind, zone))
    errors = f"IF(data IS NULL, {error('', literal(rejection(kind)))}, {NO_ERRORS})"
    return let("data", value, struct(data="data", errors=errors))


def _convert_container(text: str, repaired: str, kind: T.DataType, zone: str | None) -> str:
    parsed = map_scalars(kind, parsed_as)
    plain = parse(f"CASE WHEN {text} RLIKE {literal(plain_pattern(kind))} THEN {text} END", parsed)
    first = let(
        "plain", plain, f"CASE WHEN plain IS NOT NULL THEN {struct(data='plain', errors=NO_ERRORS)} END"
    )
    result = f"coalesce({first}, {parse_rewritten(repaired, kind, zone)})"
    if not _has_texts(kind):
        return result
    # By position, because Spark's own lookup by name ignores letter case.
    numbered = result_type(map_scalars(kind, parsed_as, numbered=True))
    data = _convert_texts("result.data", kind, zone)
    return typed_let("result", numbered, result, struct(data=data, errors="result.errors"))


def _has_texts(kind: T.DataType) -> bool:
    return any(not children(one) and parsed_as(one) != one for one in walk(kind))


def _convert_texts(value: str, kind: T.DataType, zone: str | None) -> str:
    """Convert what the parser has left as text. All of it is known to be valid."""
    if not _has_texts(kind):
        return value
    if isinstance(kind, T.ArrayType):
        return f"transform({value}, item -> {_convert_texts('item', kind.elementType, zone)})"
    if isinstance(kind, T.MapType):
        return f"transform_values({value}, (_, item) -> {_convert_texts('item', kind.valueType, zone)})"
    if not isinstance(kind, T.StructType):
        return convert_scalar(value, kind, zone)
    fields = {f"f{number}": f"{value}.f{number}" for number in range(len(kind))}
    by_kind: dict[T.DataType, list[str]] = {}
    for name, child in zip(fields, children(kind), strict=True):
        by_kind.setdefault(child, []).append(name)
    # Fields of one type are converted as an array, so that they share an expression.
    arrays, together = {}, f"together{depth(kind)}"
    for child, names in by_kind.items():
        if len(names) == 1:
            fields[names[0]] = _convert_texts(fields[names[0]], child, zone)
        elif _has_texts(child):
            array = f"array({', '.join(fields[name] for name in names)})"
            arrays[names[0]] = _convert_texts(array, T.ArrayType(child), zone)
            fields |= {name: f"{together}.{names[0]}[{place}]" for place, name in enumerate(names)}
    converted = let(together, struct(**arrays), struct(**fields)) if arrays else struct(**fields)
    return f"CASE WHEN {value} IS NOT NULL THEN {converted} END"


def _quote_numbers(text: str, kind: T.DataType) -> str:
    """Put quotes around the numbers that the parser would reject or round, outside strings."""
    has_decimals = any(isinstance(one, T.DecimalType) for one in walk(kind))
    numbers = f"{NOT_FINITE}|{_LONG_FRACTION}" if has_decimals else NOT_FINITE
    token = rf"(?<=[\s:,\[])(?:{numbers})"
    single_quoted = STRING.replace('"', "'")  # which the parser accepts
    skipped = rf"""(?:[\s:,]|{STRING}|{single_quoted}|(?!{token})[^"'][0-9.]*+)*+"""
    pattern, quoted = literal(rf"\G({skipped})({token})"), literal('$1"$2"')
    return f"regexp_replace({text}, {pattern}, {quoted})"
