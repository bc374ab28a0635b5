"""Bounds the messages that a node reads ahead for all its persistent clients together (I24). No I/O.

They are copies of what Kafka or the store has, so a holder can evict them and read them again when they are due.
"""

from collections.abc import Callable
from typing import Any, Protocol

from sluicemq.contracts.persisted_record import RECIPIENT_BYTES, Message

RESERVED_BYTES = 8 << 10
"""What each client may hold outside any budget, so that others' large messages do not delay its small ones."""


class Evictable(Protocol):
    """One client's queue."""

    def evict(self) -> None:
        """Free its messages."""


class ReadAheadBudget[Holder: Evictable]:
    """Above the bound, the largest queues are evicted."""

    def __init__(self, max_bytes: int) -> None:
        self.max_bytes = max_bytes
        self.total = 0
        self._sizes: dict[Holder, tuple[int, int]] = {}
        """Each queue's whole size, and what it alone adds to the total."""
        self._users: dict[int, list[int]] = {}
        """By `id`, how many queued messages use a shared object, and its size."""

    @property
    def has_room(self) -> bool:
        """Whether at least half is free."""
        return 2 * self.total <= self.max_bytes

    def charge(self, holder: Holder, size: int, shared: int = 0) -> None:
        """A queue now has this size, which includes its `SharedParts.size`.

        Only others are evicted, so that whatever its size, it can make progress.
        """
        before, own = self._sizes.pop(holder, (0, 0))
        self.total -= own
        own = size - shared if size - shared > RESERVED_BYTES else 0
        if not (own or shared):
            return
        self._sizes[holder] = size, own
        self.total += own
        if size > before and self.total > self.max_bytes:
            self.make_room(lambda other: other is not holder)

    def count_user(self, part: object, size: int, change: int) -> None:
        """One more or one fewer message uses an object, which counts once."""
        if (users := self._users.get(id(part))) is None:
            users = self._users[id(part)] = [0, size]
            self.total += size
        users[0] += change
        if not users[0]:
            self.total -= self._users.pop(id(part))[1]

    def make_room(self, may_evict: Callable[[Holder], bool]) -> None:
        """Evict queues until half is free, or none of the others may be evicted."""
        candidates = () if self.has_room else filter(may_evict, self._sizes)
        for holder in sorted(candidates, key=self._sizes.__getitem__, reverse=True):
            self.total -= self._sizes.pop(holder, (0, 0))[1]
            holder.evict()
            if self.has_room:
                return


class SharedParts:
    """What the messages of one queue have in common with those of others (I25)."""

    __slots__ = ("_budget", "_messages", "size")

    def __init__(self, budget: ReadAheadBudget[Any]) -> None:
        self._budget = budget
        self._messages: dict[int, Message] = {}
        self.size = 0
        """The part of their `memory_bytes` that the budget counts once for all queues."""

    def add(self, message: Message) -> None:
        """The queue has got a message."""
        if (message.is_listed or message.digest) and message.offset not in self._messages:
            self._messages[message.offset] = message
            self._count(message, 1)

    def remove(self, offset: int) -> None:
        """A message has left the queue."""
        if (message := self._messages.pop(offset, None)) is not None:
            self._count(message, -1)

    def clear(self) -> None:
        """The queue is empty."""
        while self._messages:
            self._count(self._messages.popitem()[1], -1)

    def _count(self, message: Message, change: int) -> None:
        size = 0
        if message.digest:
            size = len(message.value)
            self._budget.count_user(message.value, size, change)
        if message.is_listed:
            self._budget.count_user(message.headers, message.memory_bytes - size, change)
            size = message.memory_bytes - RECIPIENT_BYTES
        self.size += change * size
