"""The latest tombstones of the subscription log, which session owners check against their offline sessions."""

import threading
from collections import deque
from itertools import islice

_KEPT_BYTES = 4 << 20  # about 40,000 typical keys, for a partition that is changing owners
_OVERHEAD = 48  # bytes of memory for each key


class RecentTombstones:
    """A ring buffer of record keys. Any thread may use it."""

    def __init__(self) -> None:
        self._keys: deque[bytes] = deque()
        self._count = self._bytes = 0
        self._lock = threading.Lock()

    def add(self, key: bytes) -> None:
        """Append a tombstone's key."""
        with self._lock:
            self._keys.append(key)
            self._count += 1
            self._bytes += len(key) + _OVERHEAD
            while self._bytes > _KEPT_BYTES:
                self._bytes -= len(self._keys.popleft()) + _OVERHEAD

    def since(self, cursor: int) -> tuple[list[bytes], int]:
        """The keys after a cursor, which starts at 0, and the next cursor."""
        with self._lock:
            return list(islice(reversed(self._keys), self._count - cursor)), self._count
