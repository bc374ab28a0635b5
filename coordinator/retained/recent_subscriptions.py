"""Detects subscriptions that a retained publish may have missed (I9). No I/O.

A subscription can become durable, and read the old retained message, between a publish's barrier and its append. The
publish then has no route to it. Its retained record states how far the subscription log had been read, which
identifies such subscriptions.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from itertools import count
from typing import NamedTuple

from contracts.link.retained import RetainedFilter, filter_weight
from contracts.topics import matches

_REMEMBERED = (
    20_000  # more than can be made between a publish's barrier and its append, unless its node stalls
)


@dataclass(slots=True)
class _Watch:
    notify: Callable[[], None] | None


class _Entry(NamedTuple):
    offset: int
    serial: int
    partition: int
    filter: str
    watch: _Watch


class RecentSubscriptions:
    """The latest new subscriptions that have read, by their position in the subscription log."""

    def __init__(self) -> None:
        self._by_partition: dict[int, list[_Entry]] = {}  # sorted
        self._by_age: deque[_Entry] = deque()
        self._serials = count()
        self._weight = 0

    def watch(self, filters: Iterable[RetainedFilter], notify: Callable[[], None]) -> None:
        """Call back at most once, when a publish may have missed a new subscription among these."""
        watch = _Watch(notify)
        for wanted in filters:
            if wanted.created_at is not None:
                partition, offset = wanted.created_at
                entry = _Entry(offset, next(self._serials), partition, wanted.filter, watch)
                insort(self._by_partition.setdefault(partition, []), entry)
                self._by_age.append(entry)
                self._weight += filter_weight(entry.filter)
        while self._weight > _REMEMBERED:
            self._remove(self._by_age.popleft())

    def check(self, topic: str, subscriptions_read: Sequence[int]) -> None:
        """Handle a new retained message. A partition that its record does not list counts as unread."""
        for partition, entries in self._by_partition.items():
            end = subscriptions_read[partition] if partition < len(subscriptions_read) else 0
            if entries[-1].offset < end:
                continue
            for entry in entries[bisect_left(entries, (end,)) :]:
                if (notify := entry.watch.notify) is not None and matches(entry.filter, topic):
                    entry.watch.notify = None
                    notify()

    def _remove(self, entry: _Entry) -> None:
        self._weight -= filter_weight(entry.filter)
        entries = self._by_partition[entry.partition]
        del entries[bisect_left(entries, entry)]
        if not entries:
            del self._by_partition[entry.partition]
