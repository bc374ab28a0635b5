"""Converts any payload part by part, with an expression for each container of the schema.

The parser only splits a container into the texts of its parts, so a bad part spares the others. Each function takes
expressions for a text, which is null if the value is missing, and for its path in errors. It returns one for a struct
of `data` and `errors`. Variables that an inner container's path uses have the depth in their names.
"""

from __future__ import annotations

from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.spark.payloads.fields import NO_FIELD, SPELLING, find_field, has_any, spellings, with_names
from sluicemq.spark.payloads.kinds import children, ddl, depth, is_variant, numbered, places_by_type, walk
from sluicemq.spark.payloads.numbers import unmarked
from sluicemq.spark.payloads.scalars import convert_scalar, rejection
from sluicemq.spark.payloads.sql import (
    NO_ERRORS,
    NO_TEXT,
    constant,
    error,
    let,
    literal,
    null,
    parse,
    result_type,
    struct,
    typed_let,
)

MOST_EXPRESSIONS = 20
"""One for each distinct type in each container. Each adds about 40 ms of planning, also if all payloads are plain."""

_WHOLE = NO_TEXT
"""The path of the whole payload, which `concat_ws` skips."""
_TEXT = T.StringType()


def is_small(kind: T.DataType) -> bool:
    """Whether `convert_parts` supports a type, and Spark plans it about as quickly as `parse_rewritten`."""
    return _expressions(kind) <= MOST_EXPRESSIONS and not any(map(is_variant, walk(kind)))


def _expressions(kind: T.DataType) -> int:
    return 1 + sum(map(_expressions, set(children(kind))))


def convert_parts(
    text: str, kind: T.DataType, zone: str | None, path: str = _WHOLE, *, is_marked: bool
) -> str:
    """A value of any type but `variant`. The fields of its structs are numbered. See `numbers` for the marks."""
    if is_marked and not children(kind):
        text = unmarked(text)
    if isinstance(kind, T.StringType):
        return struct(data=text, errors=NO_ERRORS)
    rejected = error("''" if path == _WHOLE else path, literal(rejection(kind)))
    if isinstance(kind, T.StructType):
        converted = _convert_struct(kind, zone, path, is_marked)
    elif children(kind):
        converted = _convert_elements(kind, zone, path, is_marked)
    else:
        errors = f"IF(data IS NULL AND text IS NOT NULL, {rejected}, {NO_ERRORS})"
        checked = typed_let(
            "data", kind, convert_scalar("text", kind, zone), struct(data="data", errors=errors)
        )
        return typed_let("text", _TEXT, text, checked)
    parts = T.ArrayType(_TEXT) if isinstance(kind, T.ArrayType) else T.MapType(_TEXT, _TEXT)
    unread = _without_data(kind, f"IF(text IS NULL, {NO_ERRORS}, {rejected})")
    either = f"IF(parts IS NULL, {unread}, {converted})"
    return typed_let("text", _TEXT, text, typed_let("parts", parts, parse("text", parts), either))


def _convert_elements(kind: T.DataType, zone: str | None, path: str, is_marked: bool) -> str:
    [element] = children(kind)
    key = f"key{depth(kind)}"
    if isinstance(kind, T.ArrayType):
        item = convert_parts(
            "part",
            element,
            zone,
            f"concat_ws('', {path}, '[', CAST({key} AS string), ']')",
            is_marked=is_marked,
        )
        items = f"transform(parts, (part, {key}) -> {item})"
        return let("items", items, struct(data="items.data", errors="flatten(items.errors)"))
    item = convert_parts("part", element, zone, f"concat_ws('.', {path}, {key})", is_marked=is_marked)
    data = "transform_values(items, (_, item) -> item.data)"
    errors = "flatten(map_values(items).errors)"
    return let("items", f"transform_values(parts, ({key}, part) -> {item})", struct(data=data, errors=errors))


def _convert_struct(kind: T.StructType, zone: str | None, path: str, is_marked: bool) -> str:
    """Fields of one type are converted as an array, so that they share an expression."""
    field = f"field{depth(kind)}"
    spelled = spellings(kind)
    groups: dict[str, str] = {}
    results: dict[int, str] = {}
    types = T.StructType()
    for child, places in places_by_type(kind).items():
        name = f"g{len(groups)}"
        fields = constant([spelled[place] for place in places], f"array<struct<{SPELLING}>>")
        result = convert_parts(
            find_field(field), child, zone, f"concat_ws('.', {path}, {field}.name)", is_marked=is_marked
        )
        groups[name] = f"transform({fields}, {field} -> {result})"
        types.add(name, T.ArrayType(result_type(numbered(child))))
        results |= {place: f"groups.{name}[{number}]" for number, place in enumerate(places)}
    data = struct(**{f"f{place}": f"{results[place]}.data" for place in sorted(results)})
    is_clean = " AND ".join(f"forall(groups.{name}, member -> size(member.errors) = 0)" for name in groups)
    is_usable = " OR ".join(f"exists(groups.{name}, member -> member.data IS NOT NULL)" for name in groups)
    errors = _in_order([f"groups.{name}.errors" for name in groups], list(results))
    whole = struct(
        data=f"CASE WHEN {is_usable} OR {is_clean} THEN {data} END",
        errors=f"IF({is_clean}, {NO_ERRORS}, {errors})",
    )
    converted = typed_let("groups", types, struct(**groups), whole)
    if path == _WHOLE:
        known = constant([spelling["lowered"] for spelling in spelled], "array<string>")
        foreign = _without_data(kind, error("''", literal(NO_FIELD)))
        converted = f"IF({has_any(known)}, {converted}, {foreign})"
    return with_names(converted)


def _in_order(groups: list[str], places: list[int]) -> str:
    """The groups' errors in the order of the schema, given the places of their fields."""
    order = constant(sorted(range(len(places)), key=places.__getitem__), "array<int>")
    return let(
        "found", f"concat({', '.join(groups)})", f"flatten(transform({order}, number -> found[number]))"
    )


def _without_data(kind: T.DataType, errors: str) -> str:
    return struct(data=null(ddl(numbered(kind))), errors=errors)
