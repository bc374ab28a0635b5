"""The order in which waiting clients are served. Pure.

Oldest first is fair, but once the wait exceeds the clients' patience, everybody who is served has left. So that order
holds only among recent arrivals. The overdue ones follow, newest first, and the oldest get a fixed share of the turns
so that a patient client does not starve.
"""

from collections import OrderedDict
from collections.abc import Iterator
from itertools import chain

RECENT_SECONDS = 0.25
"""How long a client counts as recent. In an overload, everybody who is served has waited this long.

It gives the packets that follow a CONNECT the time to arrive, before newer sockets can pass it (I15).
"""
OLDEST_SHARE = 32
"""One turn in so many goes to the oldest client. It is often wasted, because that one is about to leave."""
BRIEF_SECONDS = 0.1
"""A shorter wait is no overload, so the CONNECT takes effect even if its client has closed (I15)."""


class WaitingList[Item]:
    """Every operation takes constant time per item."""

    def __init__(self) -> None:
        self._recent: OrderedDict[Item, float] = OrderedDict()
        self._overdue: OrderedDict[Item, None] = OrderedDict()
        self._turns = 0

    def __len__(self) -> int:
        return len(self._recent) + len(self._overdue)

    def __iter__(self) -> Iterator[Item]:
        """Oldest first."""
        return chain(self._overdue, self._recent)

    def add(self, item: Item, now: float) -> None:
        """Append an item. One that is overdue becomes recent again."""
        self._overdue.pop(item, None)
        self._recent.setdefault(item, now)

    def add_overdue(self, item: Item) -> None:
        """Append an item that has already waited elsewhere."""
        self._overdue[item] = None

    def advance(self, now: float) -> list[Item]:
        """Let time pass. Returns the items that have become overdue, oldest first."""
        overdue = []
        for item, since in self._recent.items():
            if now - since < RECENT_SECONDS:
                break
            overdue.append(item)
        for item in overdue:
            del self._recent[item]
            self._overdue[item] = None
        return overdue

    def next(self) -> Item:
        """Whose turn it is; the list must not be empty. Then call `serve` or `discard`."""
        if self._overdue and self._turns % OLDEST_SHARE == OLDEST_SHARE - 1:
            return next(iter(self._overdue))
        return next(iter(self._recent)) if self._recent else next(reversed(self._overdue))

    def serve(self, item: Item) -> None:
        """Remove an item that uses up the turn."""
        self.discard(item)
        self._turns += 1

    def discard(self, item: Item) -> None:
        """Remove an item, if it is listed."""
        self._recent.pop(item, None)
        self._overdue.pop(item, None)
