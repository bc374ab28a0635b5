"""Bounds the messages that a node reads ahead for all its persistent clients together (I24). No I/O.

They are copies of what Kafka or the store has, so a holder can evict them and read them again when they are due.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Generic, Protocol, TypeVar

RESERVED_BYTES = 8 << 10
"""What each client may hold outside any budget, so that others' large messages do not delay its small ones."""


class Evictable(Protocol):
    """One client's queue."""

    def evict(self) -> None:
        """Free its messages."""


Holder = TypeVar("Holder", bound=Evictable)


class ReadAheadBudget(Generic[Holder]):
    """Above the bound, the largest queues are evicted."""

    def __init__(self, max_bytes: int) -> None:
        self.max_bytes = max_bytes
        self.total = 0
        self._sizes: dict[Holder, int] = {}

    @property
    def has_room(self) -> bool:
        """Whether at least half is free."""
        return 2 * self.total <= self.max_bytes

    def charge(self, holder: Holder, size: int) -> None:
        """A queue now has this size. Only others are evicted, so that whatever its size, it can make progress."""
        before = self._sizes.pop(holder, 0)
        self.total -= before
        if size <= RESERVED_BYTES:
            return
        self._sizes[holder] = size
        self.total += size
        if size > before and self.total > self.max_bytes:
            self.make_room(lambda other: other is not holder)

    def make_room(self, may_evict: Callable[[Holder], bool]) -> None:
        """Evict queues until half is free, or none of the others may be evicted."""
        for holder in sorted(filter(may_evict, self._sizes), key=self._sizes.__getitem__, reverse=True):
            if self.has_room:
                return
            self.total -= self._sizes.pop(holder, 0)
            holder.evict()
