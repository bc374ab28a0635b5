"""Timers of the event loop: one that repeats, and one that measures the loop's delay."""

import asyncio
import time
from collections.abc import Callable

from sluicemq.telemetry.health import Failure

BLOCKED_SECONDS = 10.0
"""An event loop that is blocked for this long needs a restart."""
_BEAT = 0.5  # seconds


class Periodic:
    """Runs an action at the start and then every `interval` seconds; never if that is 0."""

    def __init__(self, interval: float, action: Callable[[], None]) -> None:
        self._interval = interval
        self._action = action
        self._timer: asyncio.TimerHandle | None = None

    @property
    def is_running(self) -> bool:
        """Whether another run is scheduled."""
        return self._timer is not None

    def start(self) -> None:
        """Run now, and schedule the next run."""
        if self._interval:
            self._timer = asyncio.get_running_loop().call_later(self._interval, self.start)
            self._action()

    def stop(self) -> None:
        """Cancel the next run."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


class LoopMonitor(Periodic):
    """Measures how late a timer fires."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        super().__init__(_BEAT, self._beat)
        self.delay = 0.0
        """The delay of the latest beat, in seconds."""
        self._clock = clock
        self._due_at = float("inf")

    def failure(self) -> Failure | None:
        """Whether the event loop has stopped running its callbacks."""
        overdue = self._clock() - self._due_at
        return (
            Failure("the event loop is blocked", time.time() - overdue) if overdue > BLOCKED_SECONDS else None
        )

    def _beat(self) -> None:
        now = self._clock()
        self.delay = max(0.0, now - self._due_at)
        self._due_at = now + _BEAT
