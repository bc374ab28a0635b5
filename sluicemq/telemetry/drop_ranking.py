"""Finds the clients and share groups with the most drops, in constant memory."""

import threading
from collections.abc import Iterable
from dataclasses import dataclass

from sluicemq.contracts.client_drops import MAX_LISTED, ClientDrops, shortened
from sluicemq.contracts.wall_clock import epoch_ms

KEPT = 500
"""The entries that remain when there are twice as many."""
MEMORY_MS = 86_400_000
"""After its last drop. Otherwise an old incident would hide a smaller, current one."""


@dataclass(slots=True)
class _Entry:
    missed: int
    """At most so many of its earlier drops were forgotten."""
    count: int = 0
    last_at_ms: int = 0


class DropRanking:
    """The Space-Saving algorithm: whoever has more than one in `KEPT` of all drops is known. Thread-safe."""

    def __init__(self) -> None:
        self._entries: dict[tuple[str, str], _Entry] = {}
        self._missed = 0
        self._lock = threading.Lock()

    def add(self, name: str, reason: str, count: int = 1) -> None:
        """Count messages that were dropped just now."""
        if count <= 0:
            return
        key = shortened(name), reason
        with self._lock:
            if (entry := self._entries.get(key)) is None:
                if len(self._entries) >= 2 * KEPT:
                    self._evict()
                entry = self._entries[key] = _Entry(self._missed)
            entry.count += count
            entry.last_at_ms = epoch_ms()

    def extend(self, drops: Iterable[tuple[str, str, int]]) -> None:
        """`add` each."""
        for drop in drops:
            self.add(*drop)

    def take(self) -> list[tuple[str, str, int]]:
        """Remove all entries, to `extend` another ranking."""
        with self._lock:
            entries = self._entries
            self._entries = {}
            self._missed = 0
        return [(*key, entry.count) for key, entry in entries.items()]

    def top(self, most: int = MAX_LISTED) -> tuple[ClientDrops, ...]:
        """The highest counts first."""
        since_ms = epoch_ms() - MEMORY_MS
        with self._lock:
            self._entries = {
                key: entry for key, entry in self._entries.items() if entry.last_at_ms > since_ms
            }
            ranked = sorted(self._entries.items(), key=lambda item: -item[1].count)
            return tuple(ClientDrops(*key, entry.count, entry.last_at_ms) for key, entry in ranked[:most])

    def of(self, name: str) -> tuple[ClientDrops, ...]:
        """The entries of one client or group."""
        wanted = shortened(name)
        with self._lock:
            found = [(key, entry) for key, entry in self._entries.items() if key[0] == wanted]
        return tuple(ClientDrops(*key, entry.count, entry.last_at_ms) for key, entry in found)

    def _evict(self) -> None:
        ranked = sorted(self._entries.items(), key=lambda item: -item[1].count - item[1].missed)
        _, highest = ranked[KEPT]
        self._entries = dict(ranked[:KEPT])
        self._missed = highest.count + highest.missed
