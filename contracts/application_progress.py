"""An APPLICATION's position in its Kafka topic, from which its session resumes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import pairwise

NO_REPEATS = '{"marks":{},"seen":{}}'
"""The empty deduplication state (`contracts.persisted_log.Repeats.to_json`)."""


@dataclass(frozen=True, slots=True)
class Progress:
    """An offset in the Kafka topic, and the acknowledgements beyond it."""

    floor: int
    """Every message before this offset is complete: acknowledged, dropped, or from an earlier session."""
    marks: str = NO_REPEATS
    """The deduplication state (`contracts.persisted_log.Repeats.to_json`) at the floor."""
    acked: tuple[int, ...] = ()
    """Completed ranges above the floor, ascending and flattened: start, end (exclusive), start, end, and so on."""
    received: tuple[int, ...] = ()
    """Offsets that got a PUBREC, so that only PUBREL is resent."""


def ranges_of(offsets: Iterable[int]) -> tuple[int, ...]:
    """Compress ascending offsets into the ranges of `Progress.acked`."""
    bounds: list[int] = []
    for offset in offsets:
        if bounds and bounds[-1] == offset:
            bounds[-1] = offset + 1
        else:
            bounds += (offset, offset + 1)
    return tuple(bounds)


def offsets_of(ranges: tuple[int, ...]) -> Iterator[int]:
    """The reverse of `ranges_of`."""
    for number, (first, end) in enumerate(pairwise(ranges)):
        if number % 2 == 0:
            yield from range(first, end)
