"""The columns of a DataFrame that is published. Writers check them, because the inbox skips an invalid record."""

from __future__ import annotations

import difflib
import warnings

from pyspark.sql import types as T  # noqa: N812 - the conventional alias

REJECTION = "Cannot publish to "
"""How the error of an invalid row begins."""

_TEXT, _INTEGER = (T.StringType,), (T.IntegralType,)
COLUMNS: dict[str, tuple[str, tuple[type[T.DataType], ...]]] = {
    "topic": ("a string", _TEXT),
    "payload": ("any type", (T.DataType,)),
    "qos": ("an integer", _INTEGER),
    "retain": ("a boolean", (T.BooleanType,)),
    "message_expiry": ("an integer", _INTEGER),
    "payload_format": ("an integer", _INTEGER),
    "content_type": ("a string", _TEXT),
    "response_topic": ("a string", _TEXT),
    "correlation_data": ("binary or a string", (T.BinaryType, T.StringType)),
    "user_properties": ("a map, or an array of (name, value) structs", (T.MapType, T.ArrayType)),
}
"""The columns that are published, with their types in words and as classes. The first two are required."""
HIGHEST = {"qos": 2, "message_expiry": 0xFFFF_FFFF, "payload_format": 1}
"""The limits of the integer columns."""


def published_columns(schema: T.StructType) -> dict[str, T.StructField]:
    """The fields of `COLUMNS` in a schema, by lower-case name. Warns of another that looks like a typo.

    Raises:
        ValueError: One is missing, repeated, or has the wrong type.
    """
    found: dict[str, T.StructField] = {}
    for field in schema.fields:
        name = field.name.lower()
        if name in found:
            raise ValueError(f"the column {name} appears twice: drop one")
        if name in COLUMNS:
            words, types = COLUMNS[name]
            if not isinstance(field.dataType, (*types, T.NullType)) or not _has_pairs(name, field.dataType):
                raise ValueError(f"the column {name} is {field.dataType.simpleString()}: make it {words}")
            found[name] = field
    if missing := [name for name in ("topic", "payload") if name not in found]:
        raise ValueError(
            f"a message needs the column {missing[0]}, but the DataFrame has {', '.join(schema.names)}"
        )
    for name in schema.names:
        if name.lower() not in found and (
            close := difflib.get_close_matches(name, COLUMNS.keys() - found, 1, 0.8)
        ):
            warnings.warn(f"the column {name} is not published: did you mean {close[0]}?", stacklevel=2)
    return found


def _has_pairs(name: str, kind: T.DataType) -> bool:
    if name != "user_properties" or not isinstance(kind, T.ArrayType):
        return True
    return isinstance(kind.elementType, T.StructType) and len(kind.elementType.fields) == 2
