"""Batches appends to Kafka under load, without delaying a single one."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Generic, TypeVar

Item = TypeVar("Item")


class Batcher(Generic[Item]):
    """An item that follows a pause is flushed at once; later ones wait for the next batch."""

    def __init__(self, append: Callable[[], None], pause: float, longest: float | None = None) -> None:
        """Create it in the event loop.

        Args:
            append: Called when a batch is due. It calls `begin_round` and takes from `items`.
            pause: Seconds between batches.
            longest: If given, the pause grows with the size of the last batch, up to this many seconds.
        """
        self.items: deque[Item] = deque()
        """The waiting items, oldest first."""
        self._append = append
        self._least, self._longest = pause, pause if longest is None else longest
        self._pause = pause
        self._begun_at = 0.0
        self._loop = asyncio.get_running_loop()

    def add(self, item: Item) -> None:
        """Queue an item, and flush if a batch is due."""
        self.items.append(item)
        if len(self.items) > 1:
            return  # the first item has scheduled the batch
        since = self._loop.time() - self._begun_at
        if since >= self._pause:
            self._append()
        else:
            self._loop.call_later(self._pause - since, self._append)

    def begin_round(self) -> None:
        """Note that a batch begins now."""
        self._begun_at = self._loop.time()
        self._pause = min(self._longest, self._least * max(1, len(self.items)))
