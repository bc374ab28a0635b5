"""The due times of delayed messages. No I/O.

A message costs its key and a few numbers here, whatever its size: it is read again when it is due.
"""

import heapq
from collections.abc import Iterator

from sluicemq.contracts.deadlines import drop_outdated

RETRY_MS = 1_000
"""How long postponed messages wait; pending routes are pruned that often."""


class TimerQueue:
    """The waiting messages of one partition, by due time, then in the log's order."""

    def __init__(self) -> None:
        self._entries: dict[bytes, tuple[int, int]] = {}  # key -> (offset, bytes)
        self._heap: list[tuple[int, int, bytes]] = []
        self._postponed: dict[bytes, list[tuple[int, int, bytes]]] = {}  # heap entries, by publisher
        self._retry_at_ms = 0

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

        They still count; `remove` those that were published, and `postpone` the others.
        """
        return list(self._due(now_ms, most, most_bytes))

    def postpone(self, key: bytes, due_ms: int, publisher: bytes, now_ms: int) -> None:
        """Set a message from `take_due` aside. It keeps its due time, and so its place in the order."""
        if not self._postponed:
            self._retry_at_ms = now_ms + RETRY_MS
        self._postponed.setdefault(publisher, []).append((due_ms, self._entries[key][0], key))

    def is_blocked(self, publisher: bytes) -> bool:
        """Whether a publisher has a postponed message, which its later ones must not overtake (I3)."""
        return publisher in self._postponed

    def retry_postponed(self, now_ms: int) -> None:
        """Make postponed messages due again, once they have waited and all other due ones had their turn."""
        if now_ms >= self._retry_at_ms and not self._has_due(now_ms):
            for entries in self._postponed.values():
                for entry in entries:
                    heapq.heappush(self._heap, entry)
            self._postponed.clear()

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
