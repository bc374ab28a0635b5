"""Keeps a heap of deadlines from filling up with those that were replaced or cancelled (I10). Pure."""

import heapq
from collections.abc import Callable
from typing import Any

_SPARE = 100  # outdated entries that are tolerated, so that a small heap is not rebuilt at every change


def drop_outdated[Entry: tuple[Any, ...]](
    heap: list[Entry], holders: int, is_current: Callable[[Entry], bool]
) -> None:
    """Drop the outdated entries once they outnumber the `holders`, each of which can have one deadline."""
    if len(heap) > 2 * holders + _SPARE:
        heap[:] = set(filter(is_current, heap))
        heapq.heapify(heap)


def push_deadline[Entry: tuple[Any, ...]](
    heap: list[Entry], entry: Entry, holders: int, is_current: Callable[[Entry], bool]
) -> None:
    """`drop_outdated`, then add an entry."""
    drop_outdated(heap, holders, is_current)
    heapq.heappush(heap, entry)
