"""Decodes a metric's value by its Sparkplug data type."""

from __future__ import annotations

import json
import math
import struct
from typing import Any

_SCALARS = "Int8 Int16 Int32 Int64 UInt8 UInt16 UInt32 UInt64 Float Double Boolean String DateTime".split()  # noqa: SIM905
_OTHERS = "Text UUID DataSet Bytes File Template PropertySet PropertySetList".split()  # noqa: SIM905
DATATYPES = dict(enumerate([*_SCALARS, *_OTHERS, *(f"{name}Array" for name in _SCALARS)], start=1))
"""Their names, by number."""

VALUE_COLUMNS = (
    "value_long bigint, value_double double, value_boolean boolean, value_string string, value_time bigint,"
    " value_bytes binary"
)
Value = tuple[int | None, float | None, bool | None, str | None, int | None, bytes | None]
NO_VALUE: Value = (None, None, None, None, None, None)
FIRST_MS = -2_208_988_800_000
"""The start of the year 1900. Spark 3.5 fails a job that writes an earlier time to Parquet."""
LAST_MS = 253_402_300_799_999
"""The end of the year 9999."""

_BITS = {name: int(name.rpartition("Int")[2]) for name in _SCALARS if "Int" in name}
_FORMATS = dict(zip(_SCALARS, "bhiqBHIQfd??q", strict=True))
_FIELDS = {
    **dict.fromkeys(_BITS, ("int", "long")),  # libraries differ in which of the two holds a UInt32
    **dict.fromkeys(("Float", "Double"), ("float", "double")),
    **dict.fromkeys(("String", "Text", "UUID"), ("string",)),
    "Boolean": ("boolean",),
    "DateTime": ("long",),
    "DataSet": ("dataset",),
    "Template": ("template",),
}
"""The protobuf fields that may hold a type; for all others it is `bytes`."""
_UNTYPED = {"float": "Float", "double": "Double", "boolean": "Boolean", "string": "String", "bytes": "Bytes"}


def decode_value(metric: Any, datatype: str | None) -> Value:
    """The value columns of a metric. Raises `ValueError`, whose text is the reason."""
    field = metric.WhichOneof("value")
    if field is None or metric.is_null or field == "template":
        return NO_VALUE
    if datatype is None and field in ("int", "long"):  # its sign is unknown
        return None, None, None, str(getattr(metric, field)), None, None
    datatype = datatype or _UNTYPED.get(field, "DataSet")
    value = _decode(metric, field, datatype)
    if datatype in _BITS:
        if value < 2**63:
            return value, float(value), None, None, None, None
        return None, float(value), None, str(value), None, None
    if isinstance(value, float):
        if not math.isfinite(value):
            raise ValueError("the value is not finite")
        return None, value, None, None, None, None
    if datatype == "Boolean":
        return None, None, value, None, None, None
    if datatype == "DateTime":
        if value > LAST_MS:
            raise ValueError("the value is after the year 9999")
        if value < FIRST_MS:
            raise ValueError("the value is before the year 1900")
        return None, None, None, None, value, None
    if isinstance(value, bytes):
        return None, None, None, None, None, value
    return None, None, None, value if isinstance(value, str) else to_json(value), None, None


def decode_properties(properties: Any) -> dict[str, Any]:
    """The values of a property set, by name."""
    return {
        key.decode(errors="replace"): decode_property(value)
        for key, value in zip(properties.keys, properties.values, strict=False)
    }


def decode_property(holder: Any) -> Any:
    """The value of a property or a template's parameter. It is None if malformed, which does not spoil the metric."""
    field = holder.WhichOneof("value")
    if field == "set":
        return decode_properties(holder.set)
    if field == "sets":
        return [decode_properties(property_set) for property_set in holder.sets.sets]
    try:
        return field and _decode(holder, field, DATATYPES.get(holder.type) or _UNTYPED.get(field, "UInt64"))
    except ValueError:
        return None


def to_json(value: Any) -> str:
    """JSON has no NaN and no infinities, so they become the strings that Spark reads as such."""
    try:
        return json.dumps(value, allow_nan=False)
    except ValueError:
        return json.dumps(json.loads(json.dumps(value), parse_constant=str))


def signed(number: int, bits: int) -> int:
    """The value of a two's complement."""
    return number - (1 << bits) if number >> (bits - 1) else number


def _decode(holder: Any, field: str, datatype: str) -> Any:
    if field not in _FIELDS.get(datatype, ("bytes",)):
        raise ValueError(f"the value is not of type {datatype}")
    value = getattr(holder, field)
    if datatype in _BITS:
        return _integer(value, datatype)
    if datatype == "DateTime":
        return signed(value, 64)
    if field == "string":
        return _text(value)
    if field == "dataset":
        return _data_set(value)
    return _array(value, datatype.removesuffix("Array")) if datatype.endswith("Array") else value


def _integer(raw: int, datatype: str) -> int:
    """A negative number is a two's complement. Libraries write it in the type's own width, or in the field's."""
    bits = _BITS[datatype]
    if datatype.startswith("U"):
        if raw >> bits == 0:
            return raw
    elif raw >> (bits - 1) == 0:
        return raw
    else:
        for width in (bits, 32, 64):
            if -(1 << (bits - 1)) <= raw - (1 << width) < 0:
                return raw - (1 << width)
    raise ValueError(f"the value does not fit into {datatype}")


def _text(raw: bytes) -> str:
    try:
        return raw.decode()
    except UnicodeDecodeError:
        raise ValueError("the value is not UTF-8") from None


def _array(raw: bytes, element: str) -> list[Any]:
    """Numbers are little-endian, strings end with a zero byte, and booleans are bits after their count."""
    if element == "String":
        return _text(raw).removesuffix("\0").split("\0") if raw else []
    if element == "Boolean":
        count = int.from_bytes(raw[:4], "little")
        if len(raw) >= 4 and count <= 8 * (len(raw) - 4):
            return [bool(raw[4 + place // 8] & (0x80 >> place % 8)) for place in range(count)]
    elif len(raw) % struct.calcsize(layout := f"<{_FORMATS[element]}") == 0:
        return [number for (number,) in struct.iter_unpack(layout, raw)]
    raise ValueError(f"the value is not of type {element}Array")


def _data_set(table: Any) -> list[dict[str, Any]]:
    columns = [
        (_text(name), DATATYPES.get(number, "unknown"))
        for name, number in zip(table.columns, table.types, strict=False)
    ]
    if any(len(row.elements) != len(columns) for row in table.rows):
        raise ValueError("a row of the data set does not match its columns")
    return [
        {
            name: _decode(cell, field, datatype) if (field := cell.WhichOneof("value")) else None
            for (name, datatype), cell in zip(columns, row.elements, strict=True)
        }
        for row in table.rows
    ]
