"""Rewrites any payload as JSON that Spark's parser reads correctly, and lists the values that it rejects.

SQL has no recursion, so this is a loop over a list of pieces, which begins with the whole payload. Each round replaces
the containers by their brackets and their parts. Then each part is checked by itself, so a bad one spares the others.
The schema is the constant `kinds`, with a row for each distinct type. A piece has:

    json   finished JSON that precedes its value, such as `,"name":`
    kind   the row of its value's type; null for a bracket, which has no value
    path   its name in errors; null for the whole payload
    text   its value: a string's content, or else JSON; null if it is missing
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping

from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.spark.payloads.fields import NO_FIELD, SPELLING, find_field, has_any, spellings, with_names
from sluicemq.spark.payloads.kinds import children, depth, is_variant, map_scalars, parsed_as, walk
from sluicemq.spark.payloads.numbers import needs_marks, unmarked
from sluicemq.spark.payloads.plain import STRING
from sluicemq.spark.payloads.scalars import convert_scalar, rejection
from sluicemq.spark.payloads.sql import ERRORS, NO_TEXT, constant, let, literal, parse, struct, typed_let

_KINDS = f"array<struct<reason string, element int, fields array<struct<{SPELLING}, json string, kind int>>>>"
_PIECES = "array<struct<json string, kind int, path string, text string>>"
_CHECKED = T.StructType().add(
    "pieces", T.ArrayType(T.StructType().add("json", "string").add("error", ERRORS.elementType))
)
_ELEMENT, _COMMA = "kinds[piece.kind].element", "IF(place = 0, '', ',')"
_STRUCT, _REJECTED = "{\n", "null\t"
"""White space tells a struct from a map, and a rejected value from a missing one. In strings it is escaped."""
_UNUSABLE_STRUCT = (
    rf"\{_STRUCT}(?:{STRING}:null,)*+{STRING}:{_REJECTED}(?:,{STRING}:(?:{_REJECTED}|null))*+\}}"
)

_Rows = Mapping[T.DataType, int]


def parse_rewritten(text: str, kind: T.DataType, zone: str | None) -> str:
    """A struct of the parsed `data` and its `errors`. A rejected value is null, and so is a struct with no other."""
    rows = {part: number for number, part in enumerate(dict.fromkeys(walk(kind)))}
    table = [*(_describe(part, rows) for part in rows), {"reason": NO_FIELD}]
    rounds = f"array_repeat(0, {depth(kind)})"
    whole = _piece("''", "0", text=text)
    split = f"(pieces, _) -> flatten(transform(pieces, piece -> {_split(rows)}))"
    reject = f"(json, _) -> regexp_replace(json, {literal(_UNUSABLE_STRUCT)}, {literal(_REJECTED)})"
    joined = f"aggregate({rounds}, concat_ws('', checked.pieces.json), {reject})"
    errors = "filter(checked.pieces.error, error -> error IS NOT NULL)"
    result = struct(data=parse(joined, map_scalars(kind, parsed_as)), errors=errors)
    restored = _piece("piece.json", "piece.kind", "piece.path", unmarked("piece.text"))
    pieces = f"transform(pieces, piece -> {restored})" if needs_marks(kind) else "pieces"
    checked = struct(pieces=f"transform({pieces}, piece -> {_check(rows, zone)})")
    finish = f"pieces -> {typed_let('checked', _CHECKED, checked, result)}"
    # The cast makes every field nullable, as it is in later rounds.
    loop = f"aggregate({rounds}, CAST(array({whole}) AS {_PIECES}), {split}, {finish})"
    return let("kinds", constant(table, _KINDS), loop)


def _describe(kind: T.DataType, rows: _Rows) -> dict[str, object]:
    """A row of `kinds`."""
    row: dict[str, object] = {"reason": rejection(kind)}
    if isinstance(kind, T.StructType):
        row["fields"] = [
            spelling
            | {"json": f"{',' if place else ''}{json.dumps(field.name)}:", "kind": rows[field.dataType]}
            for place, (field, spelling) in enumerate(zip(kind.fields, spellings(kind), strict=True))
        ]
    elif children(kind):
        row["element"] = rows[children(kind)[0]]
    return row


def _piece(before: str, kind: str = "CAST(NULL AS int)", path: str = NO_TEXT, text: str = NO_TEXT) -> str:
    return struct(json=before, kind=kind, path=path, text=text)


def _split(rows: _Rows) -> str:
    """The pieces that replace `piece`. A scalar stays, and so does a container that cannot be parsed."""
    shapes = {T.StructType: _split_struct, T.ArrayType: _split_array, T.MapType: _split_map}
    cases = []
    for shape, split in shapes.items():
        if numbers := [str(number) for part, number in rows.items() if isinstance(part, shape)]:
            cases.append(f"WHEN piece.kind IN ({', '.join(numbers)}) THEN {split(rows)}")
    return f"coalesce(CASE {' '.join(cases)} END, array(piece))"


def _split_struct(rows: _Rows) -> str:
    text = _part(rows, "field.kind", find_field("field", "{}"))
    field = _piece("field.json", "field.kind", "concat_ws('.', piece.path, field.name)", text)
    pieces = _enclose(_STRUCT, f"transform(kinds[piece.kind].fields, field -> {field})", "}")
    is_foreign = f"piece.path IS NULL AND parts IS NOT NULL AND NOT {has_any('kinds[0].fields.lowered')}"
    foreign = _piece("''", str(len(rows)), text="''")
    either = f"CASE WHEN {is_foreign} THEN array({foreign}) WHEN parts IS NOT NULL THEN {pieces} END"
    return _with_parts(rows, _object_of, with_names(either))


def _split_array(rows: _Rows) -> str:
    path = "concat_ws('', piece.path, '[', CAST(place AS string), ']')"
    item = _piece(_COMMA, _ELEMENT, path, _part(rows, _ELEMENT, "{}[place]"))
    return _with_parts(rows, T.ArrayType, _enclose("[", f"transform(parts, (_, place) -> {item})", "]"))


def _split_map(rows: _Rows) -> str:
    before = f"concat({_COMMA}, {_quote('name')}, ':')"
    path = "concat_ws('.', piece.path, name)"
    entry = _piece(before, _ELEMENT, path, _part(rows, _ELEMENT, "map_values({})[place]"))
    entries = f"transform(map_keys(parts), (name, place) -> {entry})"
    return _with_parts(rows, _object_of, _enclose("{", entries, "}"))


def _object_of(kind: T.DataType) -> T.DataType:
    return T.MapType(T.StringType(), kind)


def _with_parts(rows: _Rows, container: Callable[[T.DataType], T.DataType], body: str) -> str:
    """`body` with the `parts` of `piece` as texts and, because those do not tell `1` from `"1"`, as `variants`."""
    for variant in filter(is_variant, rows):
        body = typed_let("variants", container(variant), parse("piece.text", container(variant)), body)
    texts = container(T.StringType())
    return typed_let("parts", texts, parse("piece.text", texts), body)


def _part(rows: _Rows, kind: str, lookup: str) -> str:
    """The text of a part, which for a variant is always JSON. In `lookup`, `{}` stands for the container."""
    text = lookup.format("parts")
    for variant in filter(is_variant, rows):
        text = f"coalesce(CASE WHEN {kind} = {rows[variant]} THEN to_json({lookup.format('variants')}) END, {text})"
    return text


def _enclose(opening: str, pieces: str, closing: str) -> str:
    first = _piece(f"piece.json || {literal(opening)}")
    last = _piece(literal(closing))
    return f"concat(array({first}), {pieces}, array({last}))"


def _check(rows: _Rows, zone: str | None) -> str:
    """A struct of all the `json` of `piece`, and its `error` or null."""
    scalars = (
        f"WHEN piece.kind = {number} THEN {_to_json(part, zone)}"
        for part, number in rows.items()
        if not children(part)
    )
    value = (
        f"CASE WHEN piece.kind IS NULL THEN '' WHEN piece.text IS NULL THEN 'null' {' '.join(scalars)} END"
    )
    error = struct(field="coalesce(piece.path, '')", reason="kinds[piece.kind].reason")
    written = f"piece.json || coalesce(json, {literal(_REJECTED)})"
    return typed_let(
        "json", T.StringType(), value, struct(json=written, error=f"CASE WHEN json IS NULL THEN {error} END")
    )


def _to_json(scalar: T.DataType, zone: str | None) -> str:
    """The value of `piece` as the parser expects it; null if it is rejected."""
    if is_variant(scalar):
        return "to_json(try_parse_json(piece.text))"
    value = convert_scalar("piece.text", scalar, zone)
    if isinstance(parsed_as(scalar), T.StringType):
        return f"CASE WHEN {value} IS NOT NULL THEN {_quote('piece.text')} END"
    return f"CAST({value} AS string)"


def _quote(text: str) -> str:
    """`to_json` takes only containers."""
    return f"trim(BOTH '[]' FROM to_json(array({text})))"
