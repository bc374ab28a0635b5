"""Walks and maps the types of a schema."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from pyspark.sql import types as T  # noqa: N812 - the conventional alias


def children(kind: T.DataType) -> list[T.DataType]:
    """The types of a container's fields or elements; none for a scalar.

    Raises:
        ValueError: JSON has no such container.
    """
    if isinstance(kind, T.StructType):
        if not kind.fields:
            raise ValueError("the schema has no fields: write one like 'celsius double, unit string'")
        return [field.dataType for field in kind.fields]
    if isinstance(kind, T.MapType):
        if not isinstance(kind.keyType, T.StringType):
            raise ValueError(f"the schema has {kind.simpleString()}, but JSON's keys are strings")
        return [kind.valueType]
    return [kind.elementType] if isinstance(kind, T.ArrayType) else []


def walk(kind: T.DataType) -> Iterator[T.DataType]:
    """A type, and then all types within it."""
    yield kind
    for child in children(kind):
        yield from walk(child)


def depth(kind: T.DataType) -> int:
    """The most containers around a scalar."""
    return max((1 + depth(child) for child in children(kind)), default=0)


def map_scalars(
    kind: T.DataType, change: Callable[[T.DataType], T.DataType], renames: bool = False
) -> T.DataType:
    """The same containers, all nullable, with other scalars. `renames` numbers the fields."""
    inner = [map_scalars(child, change, renames) for child in children(kind)]
    if isinstance(kind, T.StructType):
        names = [f"f{number}" for number in range(len(inner))] if renames else kind.names
        return T.StructType(list(map(T.StructField, names, inner)))
    if isinstance(kind, T.MapType):
        return T.MapType(T.StringType(), inner[0])
    return T.ArrayType(inner[0]) if inner else change(kind)


def numbered(kind: T.DataType) -> T.DataType:
    """The type with fields named `f0`, `f1` and so on, because Spark's lookup by name ignores letter case."""
    return map_scalars(kind, lambda same: same, renames=True)


def places_by_type(kind: T.StructType) -> dict[T.DataType, list[int]]:
    """The positions of the fields of each type."""
    places: dict[T.DataType, list[int]] = {}
    for place, child in enumerate(children(kind)):
        places.setdefault(child, []).append(place)
    return places


def ddl(kind: T.DataType) -> str:
    """Like `simpleString`, which does not quote names."""
    inner = list(map(ddl, children(kind)))
    if isinstance(kind, T.StructType):
        names = (name.replace("`", "``") for name in kind.names)
        return f"struct<{','.join(map('`{}`:{}'.format, names, inner))}>"
    if isinstance(kind, T.MapType):
        return f"map<string,{inner[0]}>"
    return f"array<{inner[0]}>" if inner else kind.simpleString()


def is_variant(kind: T.DataType) -> bool:
    """Whether it is `variant`, whose class Spark 3.5 lacks."""
    return kind.typeName() == "variant"


def parsed_as(scalar: T.DataType) -> T.DataType:
    """The type as which the JSON parser reads a scalar. What JSON does not have, such as a time, stays text."""
    is_json = isinstance(scalar, T.NumericType | T.BooleanType) or is_variant(scalar)
    return scalar if is_json else T.StringType()
