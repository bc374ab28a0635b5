"""The stall watchdog: detects that the process was frozen for so long that its sessions may have moved (I7).

A gateway that resumes after SIGSTOP or a machine freeze still has packets in its sockets and queues from clients that
have since connected elsewhere. The owners' disconnect requests arrive too late for those, so code that acts for a
client calls `check` first.

A busy event loop is not a freeze: other threads keep the gateway in the owners' group, so it keeps its sessions.
Therefore a thread measures freezes. A remote edge is fenced instead.
"""

from __future__ import annotations

import asyncio
import logging
import math
import threading
import time
from collections.abc import Callable

log = logging.getLogger(__name__)

_BEAT = 0.5  # seconds


def freeze_limit(session_timeout: float) -> float:
    """The longest freeze that a group member survives; it sends two heartbeats a second."""
    return max(session_timeout - 0.5, 2.0)


class StallWatchdog:
    """Watches the process from a thread; a timer calls `check` while no client does."""

    def __init__(self, limit: float | None, clock: Callable[[], float] = time.monotonic) -> None:
        """Start watching.

        Args:
            limit: The longest harmless freeze in seconds; None disables the watchdog.
            clock: Monotonic seconds; it must advance while the loop is busy.
        """
        self._limit = math.inf if limit is None else limit
        self._listeners: list[Callable[[], None]] = []
        self._clock = clock
        self._running_at = clock()
        self._loop = asyncio.get_running_loop()
        self._timer = self._loop.call_later(_BEAT, self._beat)
        self._stopping = threading.Event()
        if limit is not None:
            threading.Thread(target=self._watch, name="stall-watchdog", daemon=True).start()

    def on_frozen(self, listener: Callable[[], None]) -> None:
        """Call back in the first `check` after a freeze."""
        self._listeners.append(listener)

    def check(self) -> None:
        """Report a freeze, once; cheap enough for each packet."""
        now = self._clock()
        if (gap := now - self._running_at) > self._limit:
            log.warning("The process was frozen for %.1f s; disconnecting all clients", gap)
            self._running_at = now
            for listener in self._listeners:
                listener()

    def stop(self) -> None:
        """Stop watching."""
        self._timer.cancel()
        self._stopping.set()

    def _watch(self) -> None:
        while not self._stopping.wait(_BEAT):
            now = self._clock()
            if now - self._running_at <= self._limit:  # a longer gap stays until `check` has seen it
                self._running_at = now

    def _beat(self) -> None:
        self.check()
        self._timer = self._loop.call_later(_BEAT, self._beat)
