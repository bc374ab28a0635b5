"""Generates the regular expression for the payloads that Spark's JSON parser reads by our rules.

It must never match what the parser would silently misread, such as a name in another letter case or `NaN`, nor text
that `convert_scalar` rejects. It may match what the parser rejects, and a good payload that it misses is only slower.
Repeated groups are possessive, so Java matches them in linear time and without recursion. White space is
not, because Java has a faster loop for a greedy character class.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterable
from functools import reduce

from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.spark.payloads.kinds import children, is_variant
from sluicemq.spark.payloads.numbers import INEXACT

STRING = r'"(?>[^"\\]*)(?:"|(?:\\.[^"\\]*+)++")'

_NEVER = "(?!)"
_COLON, _NEXT = r"\s*:\s*", r"\s*(?:,\s*|(?=[\]}]))"
_DEEPEST_SKIPPED = 8


def _any_value(token: str) -> str:
    """`token` matches what is neither a string nor a container."""
    container = reduce(
        lambda inner, _: rf"[\[{{](?:{STRING}|[\s:,]++|{token}|{inner})*+[\]}}]",
        range(_DEEPEST_SKIPPED),
        _NEVER,
    )
    return f"{STRING}|{token}|{container}"


_ANY = _any_value(r"[\w.+-]++")
_DAY = (
    r"(?:\d{4}-(?:(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8])|(?:0[13-9]|1[0-2])-(?:29|30)|(?:0[13578]|1[02])-31)"
    r"|20(?:[02468][048]|[13579][26])-02-29)"
)
_TIME = (
    rf'"{_DAY}(?:[T ](?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d{{1,9}})?(?:Z|[+-](?:0\d|1[0-4]):?[0-5]\d)?)?"'
)
_UNIX_TIME = r"(?:[1-8]\d{9}(?:\d{3}){0,3}|\d{1,9})(?:\.\d{1,9})?"
_SCALARS: tuple[tuple[type[T.DataType], str], ...] = (
    (T.StringType, _any_value(rf"(?!{INEXACT})[\w.+-]++")),
    (T.BooleanType, "true|false"),
    # The parser reads a number that is too large as infinity, and a byte of 200 as -56.
    (T.DoubleType, r"[-0-9.]{1,99}+(?:[eE][+-]?\d\d?)?"),
    (T.FloatType, r"[-0-9.]{1,28}+(?:[eE](?:-\d\d?|\+?0?\d))?"),
    (T.ByteType, r"-?(?:1[01]\d|12[0-7]|\d\d?)"),
    (T.IntegralType, r"[-0-9]++"),
    (T.DecimalType, r"[-0-9.]++"),
    (T.TimestampType, f'{_TIME}|{_UNIX_TIME}|"{_UNIX_TIME}"'),
    (T.TimestampNTZType, _TIME),
    (T.DateType, _TIME),
    (T.BinaryType, r'"(?:[A-Za-z0-9+/]{4})*+(?:[A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=)?"'),
)
_USUAL: dict[T.DataType, str] = {
    **dict.fromkeys((T.DoubleType(), T.FloatType()), "[-.0123456789]{1,28}+"),
    **dict.fromkeys((T.IntegerType(), T.LongType()), "[-0-9]+"),
    T.BooleanType(): "(?:true|false)",
    T.StringType(): r'"[^"\\]*"',
    T.TimestampType(): f"(?:{_TIME}|{_UNIX_TIME})",
}
"""The most common forms among `_SCALARS`."""
_MOST_IN_ORDER = 300
"""Each takes a frame of Java's stack."""


def plain_pattern(kind: T.DataType) -> str:
    """The expression for a whole payload of a container type."""
    value = _object(kind, needs_field=True) if isinstance(kind, T.StructType) else _value(kind)
    return rf"\A\s*{value}\s*\z"


def _value(kind: T.DataType) -> str:
    if isinstance(kind, T.StructType):
        return _object(kind)
    if inner := children(kind):
        element = f"(?>{_value(inner[0])}|null){_NEXT}"
        if isinstance(kind, T.ArrayType):
            return rf"\[\s*(?:{element})*+\]"
        return rf"\{{\s*(?:{STRING}{_COLON}{element})*+\}}"
    known = (pattern for scalar, pattern in _SCALARS if isinstance(kind, scalar))
    return _ANY if is_variant(kind) else next(known, _NEVER)


def _object(kind: T.StructType, needs_field: bool = False) -> str:
    # A name that JSON must escape is never matched, neither as a field nor as another key.
    fields = [field for field in kind.fields if not re.search(r'["\\]', field.name)]
    names: dict[T.DataType, list[str]] = {}
    for field in fields:
        names.setdefault(field.dataType, []).append(field.name)
    known = [f'{_one_of(some)}"{_COLON}(?>{_value(field_type)}|null)' for field_type, some in names.items()]
    other = rf'(?!(?iu:{_one_of(field.name for field in fields)})")[^"\\]*"{_COLON}(?>{_ANY})'
    first = f'(?:"{other}{_NEXT})*+(?=")' if needs_field else ""
    return rf'\{{\s*{first}{_in_order(fields)}(?:"(?:{"|".join([*known, other])}){_NEXT})*+\}}'


def _in_order(fields: list[T.StructField]) -> str:
    """A shortcut for the many payloads that have the schema's order. It spares the search for each name."""
    steps = []
    for field in fields[:_MOST_IN_ORDER]:
        value = _USUAL.get(field.dataType)
        if value is None:
            break
        steps.append(rf'(?:"{re.escape(field.name)}":\s*{value},\s*)?+')
    return "".join(steps)


def _one_of(names: Iterable[str]) -> str:
    """Alternatives that share their prefixes and endings, so that a key is not compared with each name."""
    ordered = sorted(set(names))
    shared = _shared_prefix(ordered)
    if len(ordered) < 2:
        return re.escape(shared)
    branches = itertools.groupby((name[len(shared) :] for name in ordered), lambda rest: rest[:1])
    initials: dict[str, str] = {}
    for initial, rests in branches:
        if initial:
            ending = _one_of(rest[1:] for rest in rests)
            initials[ending] = initials.get(ending, "") + re.escape(initial)
    options = [f"[{some}]{ending}" for ending, some in initials.items()]
    return f"{re.escape(shared)}(?:{'|'.join(options)}{'|' if shared in ordered else ''})"


def _shared_prefix(names: Iterable[str]) -> str:
    columns = itertools.takewhile(lambda column: len(set(column)) == 1, zip(*names, strict=False))
    return "".join(column[0] for column in columns)
