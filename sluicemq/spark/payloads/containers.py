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
_PARSED_EXACTLY = (T.DoubleType, T.LongType, T.IntegerType, T.BooleanType)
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
            return self._container(text, _quote(trimmed, tokens), kind, WHOLE)
        trimmed = self.scope.bind(trimmed)
        quoted = f"IF(startswith({trimmed}, {literal(chr(34))}), {trimmed}, NULL)"
        return self.value(f"coalesce({self._parse(quoted, 'string')}, {trimmed})", kind, WHOLE)

    def value(self, text: str, kind: T.DataType, path: str) -> Converted:
        """Convert one value."""
        text = self.scope.bind(text)
        if isinstance(kind, _CONTAINERS):
            return self._container(text, None, kind, path)
        value, reason = convert_scalar(self.scope, text, kind, self.zone)
        value = self.scope.bind(value)
        rejected = f"{text} IS NOT NULL AND {value} IS NULL"
        return Converted(
            value, f"IF({rejected}, {error(path, literal(reason))}, {NO_ERRORS})" if reason else NO_ERRORS
        )

    def _parse(self, text: str, parts: str, condition: str = "true") -> str:
        """Null unless the text is exactly one value. Without the envelope, Spark ignores whatever follows the first."""
        envelope = f"v array<{parts}>, end boolean, bad string"
        before, after = literal('{"v":['), literal('],"end":true}')
        options = "map('columnNameOfCorruptRecord', 'bad')"
        parsed = self.scope.bind(
            f"IF({condition}, from_json(concat({before}, {text}, {after}), {literal(envelope)}, {options}), NULL)"
        )
        is_whole = f"{parsed}.bad IS NULL AND {parsed}.end AND size({parsed}.v) = 1"
        return f"IF({is_whole}, get({parsed}.v, 0), NULL)"

    def _container(self, text: str, repaired: str | None, kind: T.DataType, path: str) -> Converted:
        """`repaired` is evaluated only if `text` is not valid JSON."""
        parts = self._parse(text, _parts(kind))
        if isinstance(kind, T.StructType):
            parts, (value, errors) = self._struct(text, repaired, parts, kind, path)
        else:
            if repaired is not None:
                again = self._parse(repaired, _parts(kind), f"{parts} IS NULL")
                parts = f"coalesce({parts}, {again})"
            parts = self.scope.bind(parts)
            value, errors = parts, NO_ERRORS
            if isinstance(kind, T.ArrayType):
                value, errors = self._array(parts, kind, path)
            elif isinstance(kind, T.MapType):
                value, errors = self._map(parts, kind, path)
        shape = "value" if _is_variant(kind) else "array" if isinstance(kind, T.ArrayType) else "object"
        unreadable = error(path, literal(f"not exactly one JSON {shape}"))
        errors = f"IF({parts} IS NOT NULL, {errors}, IF({text} IS NULL, {NO_ERRORS}, {unreadable}))"
        return Converted(self.scope.bind(value), self.scope.bind(errors))

    def _struct(
        self, text: str, repaired: str | None, parts: str, kind: T.StructType, path: str
    ) -> tuple[str, Converted]:
        """An expression that is null if the text is no object, and the result.

        The value is null if no field is known, or if all that are present are rejected.
        """
        bind = self.scope.bind
        # By position, because Spark's own lookup by name ignores letter case.
        numbered = ",".join(
            f"f{number}:{_first_type(field.dataType)}" for number, field in enumerate(kind.fields)
        )
        found = bind(f"CAST({parts} AS struct<{numbered}>)")
        firsts = [_finite(f"{found}.f{number}", field.dataType) for number, field in enumerate(kind.fields)]
        # Only an object that lacks a field, has one of another type or needs repair is parsed again, as a map of texts.
        is_incomplete = f"array_contains(array({', '.join(f'{first} IS NULL' for first in firsts)}), true)"
        again = text if repaired is None else f"IF({found} IS NULL, {repaired}, {text})"
        wires = dict.fromkeys(_wire(field.dataType) for field in kind.fields)
        maps = {wire: bind(self._parse(again, f"map<string,{wire}>", is_incomplete)) for wire in wires}
        # Reversed, so that the last of a repeated key is found, as by the first parse.
        texts = {wire: bind(f"reverse(map_values({entries}))") for wire, entries in maps.items()}
        exact_keys = bind(f"reverse(map_keys({next(iter(maps.values()))}))")
        keys = bind(_lower_case(exact_keys))
        parts = f"IF({found} IS NULL AND {keys} IS NULL, NULL, true)"
        names = [field.name.lower() for field in kind.fields]
        fields = []
        for field, name, first in zip(kind.fields, names, firsts, strict=True):
            place = f"array_position({exact_keys}, {literal(field.name)})"
            if names.count(name) == 1:
                place = f"IF({place} > 0, {place}, array_position({keys}, {literal(name)}))"
            part = f"get({texts[_wire(field.dataType)]}, CAST({place} AS int) - 1)"
            own_path = _child(path, literal(field.name))
            if isinstance(field.dataType, _PARSED_EXACTLY):
                value, errors = self.value(part, field.dataType, own_path)
                fields.append(Converted(f"coalesce({first}, {value})", errors))
            else:
                fields.append(self.value(f"coalesce({first}, {part})", field.dataType, own_path))
        is_unknown = f"NOT arrays_overlap({keys}, array({', '.join(map(literal, names))}))"
        unknown = error(path, "'no field of the schema'")
        errors = bind(f"IF({is_unknown}, {unknown}, concat({', '.join(field.errors for field in fields)}))")
        is_empty = " AND ".join(f"{field.value} IS NULL" for field in fields)
        pairs = (f"{literal(name)}, {field.value}" for name, field in zip(kind.names, fields, strict=True))
        is_null = f"{parts} IS NULL OR (size({errors}) > 0 AND {is_empty})"
        return parts, Converted(f"IF({is_null}, NULL, named_struct({', '.join(pairs)}))", errors)

    def _array(self, parts: str, kind: T.ArrayType, path: str) -> Converted:
        item, index = self.scope.variable(), self.scope.variable()
        body = self._body(item, kind.elementType, f"concat({path}, '[', CAST({index} AS string), ']')")
        items = self.scope.for_each("transform", parts, (item, index), *body)
        return Converted(f"{items}.value", f"flatten({items}.errors)")

    def _map(self, parts: str, kind: T.MapType, path: str) -> Converted:
        key, item = self.scope.variable(), self.scope.variable()
        body = self._body(item, kind.valueType, _child(path, key))
        items = self.scope.for_each("transform_values", parts, (key, item), *body)
        values = f"transform_values({items}, (key, item) -> item.value)"
        return Converted(values, f"flatten(map_values({items}).errors)")

    def _body(self, text: str, kind: T.DataType, path: str) -> tuple[Scope, str]:
        inner = replace(self, scope=self.scope.inner())
        value, errors = inner.value(text, kind, path)
        return inner.scope, f"named_struct('value', {value}, 'errors', {errors})"


def _lower_case(keys: str) -> str:
    """An array of strings in lower case. A lambda would disable code generation for all that is evaluated with it."""
    separator = literal("\0")
    lowered = f"split(lower(array_join({keys}, {separator})), {separator})"
    return f"IF(size({lowered}) = size({keys}), {lowered}, {keys})"


def _child(path: str, name: str) -> str:
    return name if path == WHOLE else f"concat({path}, '.', {name})"


def _is_variant(kind: T.DataType) -> bool:
    return kind.typeName() == "variant"


def _wire(kind: T.DataType) -> str:
    """The type as which the parser reads a part. As a string, it gives the JSON of any value but a string."""
    return "variant" if _is_variant(kind) else "string"


def _first_type(kind: T.DataType) -> str:
    """The type as which the parser first tries to read a field. That spares most numbers the detour through text."""
    return kind.simpleString() if isinstance(kind, _PARSED_EXACTLY) else _wire(kind)


def _finite(value: str, kind: T.DataType) -> str:
    return f"IF(abs({value}) < double('inf'), {value}, NULL)" if isinstance(kind, T.DoubleType) else value


def _parts(kind: T.DataType) -> str:
    """The type as which the parser reads a container."""
    if isinstance(kind, T.StructType):
        if not kind.fields:
            raise ValueError("the schema has no fields: write one like 'celsius double, unit string'")
        fields = (f"`{field.name.replace('`', '``')}`:{_first_type(field.dataType)}" for field in kind.fields)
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
