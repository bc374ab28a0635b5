"""Lets the copies of a large payload be one object, however often a process reads it (I25). No I/O."""

import hashlib
import threading
from collections import OrderedDict

SMALLEST_PAYLOAD = 1_024
"""A smaller one takes less memory than the rest of its message."""


def digest_of(content: bytes) -> bytes:
    """Identifies a payload or a stored body. It is long enough that a publisher cannot find two with the same."""
    return hashlib.blake2b(content, digest_size=32).digest()


class RecentlyUsed[T]:
    """Values by digest, within a number of bytes."""

    def __init__(self, max_bytes: int) -> None:
        self.max_bytes = max_bytes
        self._size = 0
        self._entries: OrderedDict[bytes, tuple[T, int]] = OrderedDict()

    def get(self, digest: bytes) -> T | None:
        """A value, without counting that as a use."""
        return entry[0] if (entry := self._entries.get(digest)) else None

    def use(self, digest: bytes, value: T, size: int) -> T:
        """The digest's value, which is `value` unless it has one."""
        if (entry := self._entries.get(digest)) is not None:
            self._entries.move_to_end(digest)
            return entry[0]
        size = max(size, SMALLEST_PAYLOAD)
        if size <= self.max_bytes:
            self._entries[digest] = value, size
            self._size += size
            while self._size > self.max_bytes:
                self._size -= self._entries.popitem(last=False)[1][1]
        return value


_INTERNED = RecentlyUsed[bytes](16 << 20)  # the largest packet
_LOCK = threading.Lock()


def interned(digest: bytes, payload: bytes) -> bytes:
    """The object that this process has recently used for a payload, if any. Any thread may call it."""
    with _LOCK:
        return _INTERNED.use(digest, payload, len(payload))
