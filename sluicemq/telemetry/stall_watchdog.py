"""The stall watchdog: detects that the process was frozen for so long that its sessions may have moved (I7).

A gateway that resumes after SIGSTOP or a machine freeze still has packets in its sockets and queues from clients that
have since connected elsewhere. The owners' disconnect requests arrive too late for those, so code that acts for a
client calls `check` first.

A busy event loop is not a freeze: other threads keep the gateway in the owners' group, so it keeps its sessions.
Therefore a thread measures freezes. A remote edge is fenced instead.

A gateway that is only cut off from Kafka reads the disconnect requests when it returns, unless they have expired. It
therefore treats an outage of nearly their retention as a freeze.
"""

import asyncio
import logging
import math
import threading
import time
from collections.abc import Callable

log = logging.getLogger(__name__)

_BEAT = 0.5  # seconds
_LONGEST_OUTAGE = 3_000.0  # seconds; a disconnect topic keeps its records for an hour


def freeze_limit(session_timeout: float) -> float:
    """The longest freeze that a group member survives; it sends two heartbeats a second."""
    return max(session_timeout - 0.5, 2.0)


class StallWatchdog:
    """Watches the process from a thread; a timer calls `check` while no client does."""

    def __init__(
        self,
        limit: float | None,
        clock: Callable[[], float] = time.monotonic,
        *,
        stalled_for: Callable[[], float] = lambda: 0.0,
    ) -> None:
        """Start watching.

        Args:
            limit: The longest harmless freeze in seconds; None disables the watchdog.
            clock: Monotonic seconds; it must advance while the loop is busy.
            stalled_for: Seconds for which Kafka has acknowledged nothing.
        """
        self._limit = math.inf if limit is None else limit
        self._listeners: list[Callable[[], None]] = []
        self._clock = clock
        self._stalled_for = stalled_for
        self._is_cut_off = False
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
        self._limit = math.inf
        self._timer.cancel()
        self._stopping.set()

    def _watch(self) -> None:
        while not self._stopping.wait(_BEAT):
            now = self._clock()
            if now - self._running_at <= self._limit:  # a longer gap stays until `check` has seen it
                self._running_at = now

    def _beat(self) -> None:
        self.check()
        was_cut_off = self._is_cut_off
        self._is_cut_off = self._stalled_for() > _LONGEST_OUTAGE and self._limit < math.inf
        if self._is_cut_off and not was_cut_off:
            log.warning("Kafka has been unreachable for %.0f s; disconnecting all clients", _LONGEST_OUTAGE)
            for listener in self._listeners:
                listener()
        self._timer = self._loop.call_later(_BEAT, self._beat)
