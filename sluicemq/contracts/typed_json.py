"""Converts dataclasses to and from JSON objects, checking each field's type.

Missing fields take their default. Unknown fields are ignored, for forward compatibility.
"""

from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from functools import cache
from typing import Any

import msgspec

from sluicemq.contracts import json_text
from sluicemq.formats.errors import RecordError

IN_HEADERS = {"in_headers": True}
"""The metadata of a field that a record has in its headers instead."""

_SCALARS = frozenset({str, int, bool})
_HIGHEST = (1 << 63) - 1


def dump(record: Any) -> bytes:
    """Serialize all fields of a dataclass."""
    return json_text.encode(record)


def as_fields(value: Any) -> dict[str, Any]:
    """A dataclass's JSON fields, except those that have their default or are `IN_HEADERS`."""
    return {
        name: given if type(given) in _SCALARS else _plain(given)
        for name, default in _defaults_of(value.__class__)
        if (given := getattr(value, name)) != default
    }


@cache
def _defaults_of(kind: Any) -> list[tuple[str, Any]]:
    """The name and the default of each JSON field."""
    return [(field.name, field.default) for field in fields(kind) if "in_headers" not in field.metadata]


def _plain(value: Any) -> Any:
    if isinstance(value, tuple):
        if _SCALARS.issuperset(map(type, value)):  # such as a subscription's offsets
            return list(value)
        return [_plain(item) for item in value]
    if is_dataclass(value):
        return as_fields(value)
    if isinstance(value, Mapping):
        return {str(key): _plain(item) for key, item in value.items()}
    return value


def load[T](kind: type[T], value: bytes | None, what: str) -> T:
    """Read a dataclass.

    Args:
        kind: Its class.
        value: The JSON.
        what: Its name in error messages.

    Raises:
        RecordError: It is malformed.
    """
    try:
        record = msgspec.json.decode(value or b"", type=kind)
        _check_integers(msgspec.to_builtins(record))
    except (msgspec.ValidationError, OverflowError) as error:
        raise RecordError(f"{what} is not a JSON object of the documented form: {error}") from None
    except ValueError, RecursionError:
        raise RecordError(f"{what} is not a JSON object of the documented form") from None
    return record


def _check_integers(value: Any) -> None:
    """JSON has integers that no reader can store or show."""
    if isinstance(value, dict | list | tuple):
        for item in value.values() if isinstance(value, dict) else value:
            _check_integers(item)
    elif type(value) is int and abs(value) > _HIGHEST:
        raise OverflowError("a number is out of range")
