"""Infers a schema for `read` from recent payloads."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import timedelta
from pathlib import Path
from typing import Any, Unpack

from pyspark.sql import SparkSession, Window
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.formats.positions import EARLIEST, LATEST, PositionLike
from sluicemq.spark.cluster import Cluster
from sluicemq.spark.payloads.containers import NOT_FINITE, PADDING
from sluicemq.spark.payloads.scalars import DATE_PATTERN
from sluicemq.spark.reading import read

_STARTS: tuple[PositionLike, ...] = (timedelta(hours=1), timedelta(days=1), EARLIEST)
_LARGEST_PAYLOAD = 256 << 10
"""Larger payloads are not sampled, to spare the driver's memory."""
_MOST_FIELDS = 200
"""The keys of an object with more are data, so it becomes a map."""
_DEEPEST = 8
"""Values that are nested more deeply stay JSON text."""
_TIME_NAME = re.compile(r"(?i:(^|_)(ts|time|timestamp|unixtime|date|at|seen))$|[a-z](Time|Timestamp|At)$")
_STRING_OR_NOT_FINITE = re.compile(rf'("(?:[^"\\]|\\.)*+"?)|(?<![a-zA-Z]){NOT_FINITE}')


def infer_schema(
    spark: SparkSession,
    topic: str | Sequence[str] = "#",
    *,
    samples: int = 1_000,
    start: PositionLike | None = None,
    end: PositionLike = LATEST,
    archive: str | Path | None = None,
    **cluster: Unpack[Cluster],
) -> str:
    """A schema that fits the recent payloads of a filter, to paste into `read`.

    Args:
        spark: As for `read`.
        topic: As for `read`.
        samples: How many payloads to use. They are each topic's latest, so a busy topic displaces no other.
        start: By default the last hour, or if that is empty the last day, or else everything.
        end: As for `read`.
        archive: As for `read`.
        cluster: See `Cluster`.

    Raises:
        ValueError: There is no text payload.
    """
    rank = F.row_number().over(Window.partitionBy("topic").orderBy(F.desc("offset")))
    for first in [start] if start is not None else _STARTS if end == LATEST else [EARLIEST]:
        messages = read(spark, topic, start=first, end=end, archive=archive, **cluster)
        usable = messages.where(F.octet_length("payload").between(1, _LARGEST_PAYLOAD))
        ranked = usable.select("payload", rank.alias("rank")).where(F.col("rank") <= samples)
        if schema := schema_of(bytes(row.payload) for row in ranked.orderBy("rank").take(samples)):
            return schema
    raise ValueError(f"{topic!r} has no JSON or text payloads in that range: `profile` shows what there is")


def schema_of(payloads: Iterable[bytes]) -> str | None:
    """The schema that fits most of these payloads; None if none is text."""
    values = [value for value in map(_parse, payloads) if value is not None]
    if not values:
        return None
    # Devices mix state messages such as `offline` into their readings. `read` flags those.
    shape = Counter(map(_shape, values)).most_common(1)[0][0]
    kind = _type_of([value for value in values if _shape(value) == shape], "", 0)
    return kind.removeprefix("struct<")[:-1] if kind.startswith("struct<") else kind


def _parse(payload: bytes) -> Any:
    try:
        text = payload.decode().strip(PADDING)
    except UnicodeDecodeError:
        return None
    try:
        return json.loads(_STRING_OR_NOT_FINITE.sub(lambda found: found[1] or "null", text))
    except (ValueError, RecursionError):
        return None if text.startswith(("{", "[")) or not text else text


def _shape(value: Any) -> type:
    return float if type(value) is int else type(value)


def _type_of(values: list[Any], name: str, depth: int) -> str:
    values = [one for one in values if one is not None]
    shapes = set(map(_shape, values))
    if shapes == {dict} and depth < _DEEPEST:
        return _object_type(values, depth)
    if shapes == {list} and depth < _DEEPEST:
        return f"array<{_type_of([item for one in values for item in one], name, depth + 1)}>"
    if shapes == {bool}:
        return "boolean"
    if values and all(_is_time(one, name) for one in values):
        return "timestamp"
    if shapes == {float}:
        # A sample of whole numbers does not promise whole readings, so only those that a double would round are not.
        is_long = all(type(one) is int and abs(one) < 2**63 for one in values)
        return "bigint" if is_long and any(abs(one) > 2**53 for one in values) else "double"
    return "string"


def _object_type(objects: list[dict[str, Any]], depth: int) -> str:
    names: dict[str, str] = {}
    fields: dict[str, list[Any]] = {}
    for one in objects:
        for name, value in one.items():
            fields.setdefault(names.setdefault(name.lower(), name), []).append(value)
    if not 0 < len(fields) <= _MOST_FIELDS or not all(name.isprintable() for name in fields):
        return f"map<string, {_type_of([value for one in fields.values() for value in one], '', depth + 1)}>"
    typed = (f"{_quoted(name)} {_type_of(values, name, depth + 1)}" for name, values in fields.items())
    return f"struct<{', '.join(typed)}>"


def _is_time(value: Any, name: str) -> bool:
    if isinstance(value, str):
        return bool(re.fullmatch(rf"{DATE_PATTERN}[T ]\d\d:\d\d[\d:.]*(Z|[+-][\d:]+)?", value))
    is_recent = _shape(value) is float and any(
        1e9 * 1_000**unit <= value < 4e9 * 1_000**unit for unit in range(4)
    )
    return is_recent and bool(_TIME_NAME.search(name))


def _quoted(name: str) -> str:
    return name if re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*", name) else "`{}`".format(name.replace("`", "``"))
