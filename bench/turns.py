"""Switches an observer on and off during one load, so that machine noise affects both states equally.

Each observed turn is compared with the mean of the baseline turns before and after it.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass

from bench.load.process import Measured
from bench.load.recording import Snapshot, between
from bench.observers import Observer

SETTLE = 1.0
"""Seconds excluded from each turn while resumed processes catch up."""
COUNTED = 5.0
"""Measured seconds per turn. This is the console's refresh interval, so each turn includes one refresh."""
LONGEST_TURN = SETTLE + COUNTED + 0.6
"""Allows for a late tick."""
FIRST_AFTER = 10.0
"""Seconds before the first turn, for the load to connect its 500 subscribers and warm up."""


class Turns:
    """Runs an observer in every second turn. Call `tick` about twice a second."""

    def __init__(self, observer: Observer, looks: int) -> None:
        """Plan `looks` observed turns and `looks + 1` baseline turns."""
        self._observer = observer
        self._left = 2 * looks + 1
        self.seconds = FIRST_AFTER + self._left * LONGEST_TURN
        """How long all of them take at most."""
        self._due_at = time.monotonic() + FIRST_AFTER
        self._is_looking = False
        self.begun_at: list[float] = []
        """The monotonic start time of each turn; the first is a baseline."""

    def tick(self) -> None:
        """Start the next turn if it is due, and run the observer during its turns."""
        if time.monotonic() >= self._due_at and self._left:
            self._next()
        if self._is_looking:
            self._observer.look()

    def _next(self) -> None:
        self._is_looking = len(self.begun_at) % 2 == 1
        if self._is_looking:
            self._observer.begin()
        elif self.begun_at:
            self._observer.end()
        now = time.monotonic()
        self.begun_at.append(now)
        self._left -= 1
        self._due_at = now + SETTLE + COUNTED


@dataclass(frozen=True)
class Look:
    """An observed turn and the baseline turns around it."""

    before: Measured
    seen: Measured
    after: Measured

    @property
    def cost(self) -> float:
        """The throughput loss, in percent."""
        return 100.0 * (1 - rate(self.seen) / self.rate_alone)

    @property
    def rate_alone(self) -> float:
        """The baseline's messages per second."""
        return (rate(self.before) + rate(self.after)) / 2

    def added(self, process: str) -> float:
        """The increase in a process's CPU per message, in percent."""
        alone = (cpu(self.before, process) + cpu(self.after, process)) / 2
        return 100.0 * (cpu(self.seen, process) / alone - 1)

    def cores(self, processes: str) -> float:
        """Cores used during the observed turn by the processes with this name prefix."""
        used = (seconds for name, seconds in self.seen["cpu"].items() if name.startswith(processes))
        return float(sum(used)) / float(self.seen["seconds"])


def looks(begun_at: Sequence[float], samples: Sequence[Snapshot]) -> list[Look]:
    """The observed turns that the recording covers completely; raises `RuntimeError` if there are none."""
    first, last = samples[0][0], samples[-1][0]
    turns = [
        between(samples, at + SETTLE, at + SETTLE + COUNTED)
        if first <= at + SETTLE and at + SETTLE + COUNTED <= last
        else None
        for at in begun_at
    ]
    found = []
    for before, seen, after in zip(turns[::2], turns[1::2], turns[2::2], strict=False):
        if before and seen and after and all(one["messages"] > 0 for one in (before, seen, after)):
            found.append(Look(before, seen, after))
    if not found:
        raise RuntimeError("the load was not running during the observer's turns")
    return found


def rate(measured: Measured) -> float:
    """Messages a second."""
    return float(measured["messages"] / measured["seconds"])


def cpu(measured: Measured, process: str) -> float:
    """CPU seconds a message."""
    return float(measured["cpu"][process] / measured["messages"])
