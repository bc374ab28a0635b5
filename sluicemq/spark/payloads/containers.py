"""Converts JSON objects, arrays and maps part by part, and a payload as a whole."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import NamedTuple

from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.spark.payloads.scalars import convert_scalar
from sluicemq.spark.payloads.sql import Scope, literal

NO_ERRORS = "CAST(array() AS array<struct<field:string,reason:string>>)"
WHOLE = "''"
"""The path of the whole payload."""

PADDING = " \t\r\n\0\ufeff"
"""What may surround a payload. C programs send their terminator, and editors add a byte order mark."""
NOT_FINITE = r"(?i:[+-]?(?:nan|infinity|inf|ovf))\b"
"""As C and Arduino print these numbers, which JSON does not have."""

_LONG_FRACTION = (
    r"-?(?=[0-9.]{17})[0-9]++\.[0-9]++(?:[eE][+-]?[0-9]++)?"  # the parser would round it to a double
)
_CONTAINERS = (T.StructType, T.ArrayType, T.MapType)


class Converted(NamedTuple):
    """Two expressions."""

    value: str
    errors: str
    """An array of struct `field`, `reason`; never null."""


def error(path: str, reason: str) -> str:
    """An expression for an array with one error."""
    return f"array(named_struct('field', {path}, 'reason', {reason}))"


@dataclass(frozen=True)
class Converter:
    """Generates the expressions. A `text` is an expression that is null for a missing value; a `path` names it."""

    scope: Scope
    zone: str | None

    def payload(self, text: str, kind: T.DataType) -> Converted:
        """Convert a whole payload."""
        tokens = f"{NOT_FINITE}|{_LONG_FRACTION}" if "decimal(" in kind.simpleString() else NOT_FINITE
        trimmed = f"trim(BOTH {literal(PADDING)} FROM {text})"
        if isinstance(kind, _CONTAINERS) or _is_variant(kind):
            if tokens != NOT_FINITE:
                return self.value(_quote(trimmed, tokens), kind, WHOLE)
            # Most payloads are valid JSON, and need no repair.
            first = self._parse(text, _parts(kind))
            repaired = self.scope.bind(f"IF({first} IS NULL, {_quote(trimmed, tokens)}, NULL)")
            parts = self.scope.bind(f"coalesce({first}, {self._parse(repaired, _parts(kind))})")
            return self._container(self.scope.bind(f"coalesce({repaired}, {text})"), parts, kind, WHOLE)
        trimmed = self.scope.bind(trimmed)
        quoted = f"IF(startswith({trimmed}, {literal(chr(34))}), {trimmed}, NULL)"
        return self.value(f"coalesce({self._parse(quoted, 'string')}, {trimmed})", kind, WHOLE)

    def value(self, text: str, kind: T.DataType, path: str) -> Converted:
        """Convert one value."""
        text = self.scope.bind(text)
        if isinstance(kind, _CONTAINERS):
            return self._container(text, self._parse(text, _parts(kind)), kind, path)
        value, reason = convert_scalar(self.scope, text, kind, self.zone)
        value = self.scope.bind(value)
        rejected = f"{text} IS NOT NULL AND {value} IS NULL"
        return Converted(
            value, f"IF({rejected}, {error(path, literal(reason))}, {NO_ERRORS})" if reason else NO_ERRORS
        )

    def _parse(self, text: str, parts: str) -> str:
        """Null unless the text is exactly one value. Without the envelope, Spark ignores whatever follows the first."""
        envelope = f"v array<{parts}>, end boolean, bad string"
        before, after = literal('{"v":['), literal('],"end":true}')
        options = "map('columnNameOfCorruptRecord', 'bad')"
        parsed = self.scope.bind(
            f"from_json(concat({before}, {text}, {after}), {literal(envelope)}, {options})"
        )
        is_whole = f"{parsed}.bad IS NULL AND {parsed}.end AND size({parsed}.v) = 1"
        return self.scope.bind(f"IF({is_whole}, get({parsed}.v, 0), NULL)")

    def _container(self, text: str, parts: str, kind: T.DataType, path: str) -> Converted:
        if isinstance(kind, T.StructType):
            value, errors = self._struct(text, parts, kind, path)
        elif isinstance(kind, T.ArrayType):
            value, errors = self._array(parts, kind, path)
        elif isinstance(kind, T.MapType):
            value, errors = self._map(parts, kind, path)
        else:
            value, errors = parts, NO_ERRORS
        shape = "value" if _is_variant(kind) else "array" if isinstance(kind, T.ArrayType) else "object"
        unreadable = error(path, literal(f"not exactly one JSON {shape}"))
        errors = f"IF({parts} IS NOT NULL, {errors}, IF({text} IS NULL, {NO_ERRORS}, {unreadable}))"
        return Converted(self.scope.bind(value), self.scope.bind(errors))

    def _struct(self, text: str, parts: str, kind: T.StructType, path: str) -> Converted:
        """The value is null if no field is known, or if all that are present are rejected."""
        bind = self.scope.bind
        wire = [_wire(field.dataType) for field in kind.fields]
        # By position, because Spark's own lookup by name ignores letter case.
        numbered = ",".join(f"f{number}:{one}" for number, one in enumerate(wire))
        found = bind(f"CAST({parts} AS struct<{numbered}>)")
        exact = [f"{found}.f{number}" for number in range(len(wire))]
        # Only an object that lacks a field is parsed again, to find that in another letter case.
        is_incomplete = f"{parts} IS NOT NULL AND ({' IS NULL OR '.join(exact)} IS NULL)"
        entries = {
            one: bind(f"IF({is_incomplete}, from_json({text}, 'map<string,{one}>'), NULL)")
            for one in dict.fromkeys(wire)
        }
        keys = bind(f"transform(map_keys({entries[wire[0]]}), key -> lower(key))")
        names = [field.name.lower() for field in kind.fields]
        fields = []
        for field, name, one, part in zip(kind.fields, names, wire, exact, strict=True):
            if names.count(name) == 1:
                place = f"CAST(array_position({keys}, {literal(name)}) AS int) - 1"
                part = f"coalesce({part}, get(map_values({entries[one]}), {place}))"
            fields.append(self.value(part, field.dataType, _child(path, literal(field.name))))
        is_unknown = f"NOT arrays_overlap({keys}, array({', '.join(map(literal, names))}))"
        unknown = error(path, "'no field of the schema'")
        errors = bind(f"IF({is_unknown}, {unknown}, concat({', '.join(field.errors for field in fields)}))")
        is_empty = " AND ".join(f"{field.value} IS NULL" for field in fields)
        pairs = (f"{literal(name)}, {field.value}" for name, field in zip(kind.names, fields, strict=True))
        is_null = f"{parts} IS NULL OR (size({errors}) > 0 AND {is_empty})"
        return Converted(f"IF({is_null}, NULL, named_struct({', '.join(pairs)}))", errors)

    def _array(self, parts: str, kind: T.ArrayType, path: str) -> Converted:
        item, index = self.scope.variable(), self.scope.variable()
        body = self._lambda(item, kind.elementType, f"concat({path}, '[', CAST({index} AS string), ']')")
        items = self.scope.bind(f"transform({parts}, ({item}, {index}) -> {body})")
        return Converted(f"{items}.value", f"flatten({items}.errors)")

    def _map(self, parts: str, kind: T.MapType, path: str) -> Converted:
        key, item = self.scope.variable(), self.scope.variable()
        body = self._lambda(item, kind.valueType, _child(path, key))
        items = self.scope.bind(f"transform_values({parts}, ({key}, {item}) -> {body})")
        values = f"transform_values({items}, (key, item) -> item.value)"
        return Converted(values, f"flatten(map_values({items}).errors)")

    def _lambda(self, text: str, kind: T.DataType, path: str) -> str:
        inner = replace(self, scope=self.scope.inner())
        value, errors = inner.value(text, kind, path)
        return inner.scope.enclose(f"named_struct('value', {value}, 'errors', {errors})")


def _child(path: str, name: str) -> str:
    return name if path == WHOLE else f"concat({path}, '.', {name})"


def _is_variant(kind: T.DataType) -> bool:
    return kind.typeName() == "variant"


def _wire(kind: T.DataType) -> str:
    """The type as which the parser reads a part. As a string, it gives the JSON of any value but a string."""
    return "variant" if _is_variant(kind) else "string"


def _parts(kind: T.DataType) -> str:
    """The type as which the parser reads a container."""
    if isinstance(kind, T.StructType):
        if not kind.fields:
            raise ValueError("the schema has no fields: write one like 'celsius double, unit string'")
        fields = (f"`{field.name.replace('`', '``')}`:{_wire(field.dataType)}" for field in kind.fields)
        return f"struct<{','.join(fields)}>"
    if isinstance(kind, T.ArrayType):
        return f"array<{_wire(kind.elementType)}>"
    if isinstance(kind, T.MapType):
        if not isinstance(kind.keyType, T.StringType):
            raise ValueError(f"the schema has {kind.simpleString()}, but JSON's keys are strings")
        return f"map<string,{_wire(kind.valueType)}>"
    return _wire(kind)


def _quote(text: str, tokens: str) -> str:
    """Put quotes around these tokens where they are values, outside strings."""
    token = rf"(?<=[\s:,\[])(?:{tokens})"
    skipped = rf'(?:"(?:[^"\\]++|\\.)*+"|(?!{token})[^"])*+'
    pattern, quoted = literal(rf"\G({skipped})({token})"), literal('$1"$2"')
    return f"regexp_replace({text}, {pattern}, {quoted})"
