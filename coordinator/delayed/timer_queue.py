"""The due times of delayed messages. No I/O.

A message costs its key and a few numbers here, whatever its size: it is read again when it is due.
"""

import heapq
from collections.abc import Iterator

from sluicemq.contracts.deadlines import drop_outdated


class TimerQueue:
    """The waiting messages of one partition, by due time, then in the log's order."""

    def __init__(self) -> None:
        self._entries: dict[bytes, tuple[int, int]] = {}  # key -> (offset, bytes)
        self._heap: list[tuple[int, int, bytes]] = []

    def __len__(self) -> int:
        return len(self._entries)

    def __contains__(self, key: bytes) -> bool:
        return key in self._entries

    def put(self, key: bytes, due_ms: int, offset: int, size: int) -> None:
        """Add a message of `size` bytes, replacing any with the same key."""
        self._entries[key] = offset, size
        heapq.heappush(self._heap, (due_ms, offset, key))

    def remove(self, key: bytes) -> None:
        """Remove a published or cancelled message."""
        self._entries.pop(key, None)
        # The quota no longer counts it, but it could stay in the heap for weeks.
        drop_outdated(self._heap, len(self._entries), self._is_current)

    @property
    def next_due_ms(self) -> int | None:
        """The earliest due time; None if the queue is empty."""
        self._skip()
        return self._heap[0][0] if self._heap else None

    def take_due(self, now_ms: int, most: int, most_bytes: int) -> list[tuple[bytes, int]]:
        """The (key, offset) of due messages, earliest first, up to a count and a total size.

        They still count; `remove` them once they are published.
        """
        return list(self._due(now_ms, most, most_bytes))

    def _due(self, now_ms: int, most: int, most_bytes: int) -> Iterator[tuple[bytes, int]]:
        while most > 0 and most_bytes > 0 and self._has_due(now_ms):
            _, offset, key = heapq.heappop(self._heap)
            most -= 1
            most_bytes -= self._entries[key][1]
            yield key, offset

    def _has_due(self, now_ms: int) -> bool:
        due_ms = self.next_due_ms
        return due_ms is not None and due_ms <= now_ms

    def _skip(self) -> None:
        while self._heap and not self._is_current(self._heap[0]):
            heapq.heappop(self._heap)

    def _is_current(self, entry: tuple[int, int, bytes]) -> bool:
        _, offset, key = entry
        return self._entries.get(key, (-1, 0))[0] == offset
