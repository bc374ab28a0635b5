"""When any number of retained messages were deleted, in constant memory. No I/O.

It is a Bloom filter whose cells hold the latest time instead of a bit. A topic's time is never too early. It is too
late only if later deletions have hit all of its cells: for one topic in 3,000 after 100,000 of them, and for one in
seven after a million. So it only says when the log must be searched.
"""

from array import array
from hashlib import blake2s

_CELLS, _CELLS_PER_TOPIC = 1 << 22, 3  # 16 MiB
_LAST_SECOND = (1 << 32) - 1


class DeletionTimes:
    """Takes its memory at the first deletion. One thread may add while others read."""

    def __init__(self) -> None:
        self._seconds = array("I")

    def add(self, topic: str, at_ms: int) -> None:
        """Remember a deletion, to the second."""
        if not self._seconds:
            self._seconds = array("I", [0]) * _CELLS
        second = min(at_ms // 1_000, _LAST_SECOND)
        for cell in _cells_of(topic):
            self._seconds[cell] = max(self._seconds[cell], second)

    def latest_ms(self, topic: str) -> int:
        """When a topic may last have been deleted; 0 for never."""
        return 1_000 * min(self._seconds[cell] for cell in _cells_of(topic)) if self._seconds else 0


def _cells_of(topic: str) -> list[int]:
    digest = blake2s(topic.encode(), digest_size=4 * _CELLS_PER_TOPIC).digest()
    return [word % _CELLS for word in array("I", digest)]
