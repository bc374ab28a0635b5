"""Detects subscriptions that a retained publish may have missed (I9). No I/O.

A subscription can become durable, and read the old retained message, between a publish's barrier and its append. The
publish then has no route to it. Its retained record states how far the subscription log had been read, which
identifies such subscriptions.
"""

from bisect import bisect_left, insort
from collections import Counter, deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from itertools import count
from typing import NamedTuple

from sluicemq.contracts.link.retained import RetainedFilter, filter_weight
from sluicemq.formats.topics import Shape, candidate_keys, shape_of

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
    """The latest new subscriptions that have read, by filter and position in the subscription log."""

    def __init__(self) -> None:
        self._entries: dict[tuple[int, str], list[_Entry]] = {}  # by partition and filter; sorted
        self._highest: dict[int, int] = {}  # offset by partition
        self._shapes: Counter[Shape] = Counter()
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
                insort(self._entries.setdefault((partition, entry.filter), []), entry)
                self._highest[partition] = max(offset, self._highest.get(partition, offset))
                self._count_shape(entry.filter, 1)
                self._by_age.append(entry)
                self._weight += filter_weight(entry.filter)
        while self._weight > _REMEMBERED:
            self._remove(self._by_age.popleft())

    def check(self, topic: str, subscriptions_read: Sequence[int]) -> None:
        """Handle a new retained message. A partition that its record does not list counts as unread."""
        filters: list[str] = []
        for partition, highest in self._highest.items():
            end = subscriptions_read[partition] if partition < len(subscriptions_read) else 0
            if highest < end:
                continue
            unread: list[_Entry] = []
            filters = filters or list(candidate_keys(topic, self._shapes))
            for filter in filters:
                if entries := self._entries.get((partition, filter)):
                    first = bisect_left(entries, (end,))
                    unread += entries[first:]
                    del entries[first:]
            for entry in sorted(unread):
                if (notify := entry.watch.notify) is not None:
                    entry.watch.notify = None
                    notify()

    def _remove(self, entry: _Entry) -> None:
        self._weight -= filter_weight(entry.filter)
        self._count_shape(entry.filter, -1)
        entries = self._entries.get((entry.partition, entry.filter), [])
        index = bisect_left(entries, entry)
        if index < len(entries) and entries[index] is entry:  # unless `check` has reported it
            del entries[index]
        if not entries:
            self._entries.pop((entry.partition, entry.filter), None)

    def _count_shape(self, filter: str, change: int) -> None:
        if (shape := shape_of(filter)) is not None:
            self._shapes[shape] += change
            if not self._shapes[shape]:
                del self._shapes[shape]
