"""Keeps the text of the numbers that Spark's JSON parser would spell differently, such as `12345678.5` or `1.50`.

The parser turns every fraction into a double, even for a string. So these numbers pass through it as marked strings.
"""

from __future__ import annotations

from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.spark.payloads.kinds import walk
from sluicemq.spark.payloads.sql import literal

MARK = "\ufdd0"
"""A noncharacter, which Unicode reserves for such internal use."""

_FRACTION = r"(?=[-0-9.]{3,16}(?![0-9.]))-?(?:[1-9][0-9]{0,6}|0(?!\.000))\.(?:0|[0-9]*[1-9])"
_EXACT = rf"(?:0|-?[1-9][0-9]*+|{_FRACTION})(?![0-9.eE])"
INEXACT = rf"(?!{_EXACT})-?(?:0|[1-9][0-9]*+)(?:\.[0-9]++)?(?:[eE][+-]?[0-9]++)?(?![\w.])"
"""Matches those numbers."""


def needs_marks(kind: T.DataType) -> bool:
    """Whether the schema has a value for which a double is not good enough."""
    return any(isinstance(part, T.DecimalType | T.StringType) for part in walk(kind))


def unmarked(text: str) -> str:
    """A value's text as it was in the payload. It may be a container with marked numbers."""
    numbers = literal(rf'"{MARK}(-?[0-9][0-9.eE+-]*+)"')
    return f"replace(regexp_replace({text}, {numbers}, {literal('$1')}), {literal(MARK)}, '')"
