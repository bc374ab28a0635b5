"""Converts the text of a payload to its value and its errors."""

from __future__ import annotations

from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.spark.payloads.containers import convert_parts, is_small
from sluicemq.spark.payloads.kinds import (
    children,
    depth,
    is_variant,
    map_scalars,
    numbered,
    parsed_as,
    places_by_type,
    walk,
)
from sluicemq.spark.payloads.numbers import INEXACT, MARK, needs_marks
from sluicemq.spark.payloads.plain import STRING, plain_pattern
from sluicemq.spark.payloads.rewriting import parse_rewritten
from sluicemq.spark.payloads.scalars import convert_scalar, rejection
from sluicemq.spark.payloads.sql import NO_ERRORS, error, let, literal, parse, result_type, struct, typed_let

PADDING = " \t\r\n\0\ufeff"
"""What may surround a payload. C programs send their terminator, and editors add a byte order mark."""
NOT_FINITE = r"(?i:[+-]?(?:nan|infinity|inf|ovf))\b"
"""As C and Arduino print these numbers, which JSON does not have."""


def convert_payload(text: str, kind: T.DataType, zone: str | None) -> str:
    """A value of `result_type(kind)`, except for the names of its fields."""
    if children(kind):
        return _convert_container(text, _repair(text, kind), kind, zone)
    if is_variant(kind):
        value = f"coalesce({parse(text, kind)}, {parse(_repair(text, kind), kind)})"
    else:
        unquoted = parse("""CASE WHEN startswith(trimmed, '"') THEN trimmed END""", T.StringType())
        content = let("trimmed", _trim(text), f"coalesce({unquoted}, trimmed)")
        value = let("content", content, convert_scalar("content", kind, zone))
    errors = f"IF(data IS NULL, {error(literal(''), literal(rejection(kind)))}, {NO_ERRORS})"
    return let("data", value, struct(data="data", errors=errors))


def _convert_container(text: str, repaired: str, kind: T.DataType, zone: str | None) -> str:
    parsed = map_scalars(kind, parsed_as)
    plain = parse(f"CASE WHEN {text} RLIKE {literal(plain_pattern(kind))} THEN {text} END", parsed)
    if is_small(kind):
        first = typed_let("plain", numbered(parsed), plain, _if_plain(_convert_texts("plain", kind, zone)))
        return f"coalesce({first}, {convert_parts(repaired, kind, zone, is_marked=needs_marks(kind))})"
    result = f"coalesce({let('plain', plain, _if_plain('plain'))}, {parse_rewritten(repaired, kind, zone)})"
    if not _has_texts(kind):
        return result
    converted = struct(data=_convert_texts("result.data", kind, zone), errors="result.errors")
    return typed_let("result", result_type(numbered(parsed)), result, converted)


def _if_plain(data: str) -> str:
    return f"CASE WHEN plain IS NOT NULL THEN {struct(data=data, errors=NO_ERRORS)} END"


def _has_texts(kind: T.DataType) -> bool:
    return any(not children(part) and parsed_as(part) != part for part in walk(kind))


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
    # Fields of one type are converted as an array, so that they share an expression.
    arrays = {}
    together = f"together{depth(kind)}"
    for child, places in places_by_type(kind).items():
        names = [f"f{place}" for place in places]
        if len(names) == 1:
            fields[names[0]] = _convert_texts(fields[names[0]], child, zone)
        elif _has_texts(child):
            array = f"array({', '.join(fields[name] for name in names)})"
            arrays[names[0]] = _convert_texts(array, T.ArrayType(child), zone)
            fields |= {name: f"{together}.{names[0]}[{place}]" for place, name in enumerate(names)}
    converted = let(together, struct(**arrays), struct(**fields)) if arrays else struct(**fields)
    return f"CASE WHEN {value} IS NOT NULL THEN {converted} END"


def _trim(text: str) -> str:
    return f"trim(BOTH {literal(PADDING)} FROM {text})"


def _repair(text: str, kind: T.DataType) -> str:
    """Trim a text, and quote the numbers that the parser would reject or respell, outside strings."""
    is_marked = needs_marks(kind)
    numbers = f"{NOT_FINITE}|{INEXACT}" if is_marked else NOT_FINITE
    token = rf"(?<=[\s:,\[])(?:{numbers})"
    single_quoted = STRING.replace('"', "'")  # which the parser accepts
    skipped = rf"""(?:[\s:,\[]|{STRING}|{single_quoted}|(?!{token})[^"'][0-9.]*+)*+"""
    pattern = literal(rf"\G({skipped})({token})")
    quoted = literal(f'$1"{MARK if is_marked else ""}$2"')
    replaced = f"regexp_replace({_trim(text)}, {pattern}, {quoted})"
    if is_marked:
        return replaced
    # Searching bytes is several times faster.
    words = " OR ".join(f"contains(lowered, '{word}')" for word in ("nan", "inf", "ovf"))
    opening, closing = "[]" if isinstance(kind, T.ArrayType) else "{}"
    is_needed = f"NOT (startswith({text}, '{opening}') AND endswith({text}, '{closing}')) OR {words}"
    return typed_let("lowered", T.StringType(), f"lower({text})", f"IF({is_needed}, {replaced}, {text})")
