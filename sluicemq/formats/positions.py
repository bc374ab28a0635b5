"""Parses user-supplied log positions and resolves them to an offset for each partition.

earliest, latest            the start or end of the retained log
2026-11-29T10:00:00Z        a time with its zone, or Unix time in seconds or milliseconds
90s, 30m, 12h, 7d           that long ago
{"0": 120, "1": 95}         the next offset of each partition
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Protocol

from sluicemq.formats.errors import PositionError
from sluicemq.formats.message_table import HIGHEST_AT_MS
from sluicemq.formats.times import time_or_age, unix_ms

EARLIEST, LATEST = "earliest", "latest"
_BEGINNING = datetime(1970, 1, 1, tzinfo=UTC)
_FEWEST_MS = 1e11
"""A smaller Unix time is in seconds: as milliseconds it would precede 1974."""

PositionLike = str | float | datetime | timedelta | Mapping[int, int]
"""`earliest`, `latest`, a time with its zone, a Unix time, a duration before now, or each partition's next offset."""


class PartitionedLog(Protocol):
    """The offset queries of one Kafka topic."""

    topic: str

    def partitions(self) -> int:
        """The number of partitions."""

    def bounds(self, partition: int) -> tuple[int, int]:
        """The first offset and the end offset."""

    def offset_at(self, partition: int, at_ms: int) -> int:
        """The first offset at or after a time."""


@dataclass(frozen=True)
class LogPosition:
    """A position in a log; exactly one field is set."""

    end: str | None = None
    """`EARLIEST` or `LATEST`."""
    at_ms: int | None = None
    """The first record of this time or later, ms since 1970."""
    offsets: tuple[tuple[int, int], ...] | None = None
    """(partition, offset) of each partition."""

    @classmethod
    def parse(cls, text: PositionLike) -> LogPosition:
        """Parse a position; raises `PositionError` if it is malformed."""
        text = position_text(text).strip()
        if text in (EARLIEST, LATEST):
            return cls(end=text)
        if text.startswith("{"):
            return cls(offsets=_parse_offsets(text))
        if re.fullmatch(r"[0-9]+(\.[0-9]+)?", text):
            number = float(text)
            if number > HIGHEST_AT_MS:
                raise PositionError(f"the Unix time {text} is too large: use seconds or milliseconds")
            return cls(at_ms=round(number * 1000 if number < _FEWEST_MS else number))
        if (at := time_or_age(text)) is None:
            raise _no_position(text)
        if at.tzinfo is None:
            raise PositionError(f"{text!r} has no time zone: append Z or an offset such as +01:00")
        return cls(at_ms=unix_ms(at))

    def resolve(self, log: PartitionedLog) -> dict[int, int]:
        """The offset of each partition, raised to the log's start if retention has passed it.

        Raises:
            PositionError: Partitions are missing, or an offset is beyond the log's end.
            RouteTableError: Kafka does not answer.
        """
        numbers = range(log.partitions())
        if self.offsets is None:
            return {number: self._resolve_one(log, number) for number in numbers}
        offsets = dict(self.offsets)
        if set(offsets) != set(numbers):
            raise PositionError(
                f"{log.topic} has the partitions 0 to {len(numbers) - 1}: give an offset for each of them"
            )
        for number in numbers:
            low, end = log.bounds(number)
            if offsets[number] > end:
                raise PositionError(
                    f"partition {number} of {log.topic} ends at {end}, before {offsets[number]}"
                )
            offsets[number] = max(low, offsets[number])
        return offsets

    def _resolve_one(self, log: PartitionedLog, partition: int) -> int:
        if self.at_ms is not None:
            return log.offset_at(partition, self.at_ms)
        return log.bounds(partition)[self.end == LATEST]


def position_text(position: PositionLike) -> str:
    """A position as text, for `LogPosition.parse` and for the options of a data source."""
    if isinstance(position, timedelta):
        position = datetime.now(UTC) - abs(position)
    if isinstance(position, datetime):
        return position.isoformat()
    return encode_offsets(dict(position)) if isinstance(position, Mapping) else str(position)


def encode_offsets(offsets: dict[int, int]) -> str:
    """Format offsets for `LogPosition.parse`."""
    return json.dumps({str(partition): offset for partition, offset in offsets.items()})


def record_time(at_ms: int | None) -> datetime | None:
    """Convert Unix milliseconds to a datetime; None if absent or out of range."""
    if at_ms is None or not 0 <= at_ms <= HIGHEST_AT_MS:
        return None
    return _BEGINNING + timedelta(milliseconds=at_ms)


def _parse_offsets(text: str) -> tuple[tuple[int, int], ...]:
    try:
        found = sorted((int(partition), int(offset)) for partition, offset in json.loads(text).items())
    except (ValueError, TypeError, AttributeError):
        raise _no_position(text) from None
    if not found or any(partition < 0 or offset < 0 for partition, offset in found):
        raise _no_position(text)
    return tuple(found)


def _no_position(text: str) -> PositionError:
    return PositionError(
        f"{text!r} is not a position: use earliest, latest, a time such as 2026-11-29T10:00:00Z, an age such as 12h, "
        'or an offset for each partition such as {"0": 120, "1": 95}'
    )
