"""Keeps a heap of deadlines from growing with every reconnect (I10). Pure."""

from __future__ import annotations

import heapq
from collections.abc import Callable
from typing import Any, TypeVar

Entry = TypeVar("Entry", bound=tuple[Any, ...])

_SPARE = 1_000  # outdated entries that are tolerated in any case


def push_deadline(heap: list[Entry], entry: Entry, clients: int, is_current: Callable[[Entry], bool]) -> None:
    """Add an entry, and drop the outdated ones once they outnumber the `clients` that can have a deadline."""
    if len(heap) > 2 * clients + _SPARE:
        heap[:] = set(filter(is_current, heap))
        heapq.heapify(heap)
    heapq.heappush(heap, entry)
