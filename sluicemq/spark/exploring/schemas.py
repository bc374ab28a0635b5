"""Infers a schema for `read` from recent payloads."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any, Unpack

from pyspark.sql import SparkSession, Window
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.formats.compression import inflate
from sluicemq.formats.positions import EARLIEST, LATEST, PositionLike
from sluicemq.spark.cluster import Cluster
from sluicemq.spark.payloads.conversion import NOT_FINITE, PADDING
from sluicemq.spark.reading import read

_STARTS: tuple[PositionLike, ...] = (timedelta(hours=1), timedelta(days=1), EARLIEST)
_LARGEST_PAYLOAD = 256 << 10
"""Larger payloads are not sampled, to spare the driver's memory."""
_MOST_FIELDS, _MOST_ALIKE, _MOST_ALIKE_STRUCTS = 1_000, 200, 20
"""The keys of an object with more fields, or more that all have one type, are data. It becomes a map."""
_DATA_KEY = re.compile(
    r"(?i)(?=.*[0-9])((0x|eui-)?([0-9a-f][:-]?){12,}|0x[0-9a-f]+|[-+]?[0-9]+([-.:/_T ][0-9]+)*Z?)"
)
"""A MAC address, an EUI, a UUID, or digits as in a number, an IP address or a date. Such keys are data too."""
_OLDEST, _NEWEST = timedelta(days=-3_653).total_seconds(), timedelta(days=31).total_seconds()
"""How far a Unix time is from the arrival of the messages. Any other number is more likely a counter."""
_ISO_TIME = re.compile(
    r"(\d{4})-(\d\d?)-(\d\d?)[T ](\d\d):(\d\d)(?::(\d\d)(?:\.\d+)?)?(?:Z|[+-](?:0\d|1[0-4])(?::?[0-5]\d)?)?",
    re.ASCII,
)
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
        ranked = usable.select("payload", F.unix_seconds("timestamp").alias("at"), rank.alias("rank"))
        rows = ranked.where(F.col("rank") <= samples).orderBy("rank").take(samples)
        if rows and (schema := schema_of((bytes(row.payload) for row in rows), max(row.at for row in rows))):
            return schema
    raise ValueError(f"{topic!r} has no JSON or text payloads in that range: `profile` shows what there is")


def schema_of(payloads: Iterable[bytes], came_at: float) -> str | None:
    """The schema that fits most of these payloads, the last of which came at that Unix time; None if none is text."""
    values = [value for value in map(_parse, payloads) if value is not None]
    if not values:
        return None
    # Devices mix state messages such as `offline` into their readings. `read` flags those.
    shape = Counter(map(_shape, values)).most_common(1)[0][0]
    kind = _type_of([value for value in values if _shape(value) == shape], "", 0, came_at)
    return kind.removeprefix("struct<")[:-1] if kind.startswith("struct<") else kind


def _parse(payload: bytes) -> Any:
    with suppress(ValueError):
        payload = inflate(payload, _LARGEST_PAYLOAD)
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


def _type_of(values: list[Any], name: str, depth: int, came_at: float) -> str:
    values = [value for value in values if value is not None]
    shapes = set(map(_shape, values))
    if shapes == {dict} and depth < _DEEPEST:
        return _object_type(values, depth, came_at)
    if shapes == {list} and depth < _DEEPEST:
        return f"array<{_type_of([item for value in values for item in value], name, depth + 1, came_at)}>"
    if shapes == {bool}:
        return "boolean"
    if values and all(_is_time(value, name, came_at) for value in values):
        return "timestamp"
    return _number_type(values) if shapes == {float} else "string"


def _number_type(numbers: list[float]) -> str:
    """A sample of whole numbers does not promise whole readings, so it is `double` unless that would round one."""
    if not any(type(number) is int and abs(number) > 2**53 for number in numbers):
        return "double"
    return (
        "bigint"
        if all(type(number) is int and -(2**63) <= number < 2**63 for number in numbers)
        else "string"
    )


def _object_type(objects: list[dict[str, Any]], depth: int, came_at: float) -> str:
    fields = _fields(objects)
    if (
        len(fields) <= _MOST_FIELDS
        and all(map(str.isprintable, fields))
        and not all(map(_DATA_KEY.fullmatch, fields))
    ):
        kinds = {name: _type_of(values, name, depth + 1, came_at) for name, values in fields.items()}
        kind, *others = set(kinds.values())
        if others or len(kinds) <= (_MOST_ALIKE_STRUCTS if kind.startswith("struct<") else _MOST_ALIKE):
            return f"struct<{', '.join(f'{_quoted(name)} {kind}' for name, kind in kinds.items())}>"
    else:
        kind = _type_of(
            [value for field_values in fields.values() for value in field_values], "", depth + 1, came_at
        )
    return f"map<string, {kind}>"


def _fields(objects: list[dict[str, Any]]) -> dict[str, list[Any]]:
    """The values by name. Names that differ only in letter case are one field, unless an object has two of them."""
    distinct = {
        name for document in objects for name, count in Counter(map(str.lower, document)).items() if count > 1
    }
    spellings: dict[str, str] = {}
    fields: dict[str, list[Any]] = {}
    for document in objects:
        for name, value in document.items():
            spelling = name if name.lower() in distinct else spellings.setdefault(name.lower(), name)
            fields.setdefault(spelling, []).append(value)
    return fields


def _is_time(value: Any, name: str, came_at: float) -> bool:
    if isinstance(value, str) and (found := _ISO_TIME.fullmatch(value)):
        with suppress(ValueError):  # a device without a clock may send 0000-00-00
            return bool(datetime.fromisoformat("{}-{:0>2}-{:0>2}T{}:{}:{}Z".format(*found.groups("00"))))
    is_recent = _shape(value) is float and any(
        max(came_at + _OLDEST, 1e9) * 1_000**unit <= value < (came_at + _NEWEST) * 1_000**unit
        for unit in range(4)
    )
    return is_recent and bool(_TIME_NAME.search(name))


def _quoted(name: str) -> str:
    return name if re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*", name) else "`{}`".format(name.replace("`", "``"))
