"""The stall watchdog: detects that the process was frozen for so long that its sessions may have moved (I7).

A gateway that resumes after SIGSTOP or a machine freeze still has packets in its sockets and queues from clients that
have since connected elsewhere. The owners' disconnect requests arrive too late for those, so code that acts for a
client calls `check` first.

A busy event loop is not a freeze: other threads keep the gateway in the owners' group, so it keeps its sessions.
Therefore a thread measures freezes, and the loop's delay is only reported.
"""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from collections.abc import Callable

log = logging.getLogger(__name__)

_BEAT = 0.5  # seconds


class StallWatchdog:
    """Watches the process from a thread, and the event loop from a timer."""

    def __init__(
        self, limit: float, on_frozen: Callable[[], None], clock: Callable[[], float] = time.monotonic
    ) -> None:
        """Start watching.

        Args:
            limit: The longest harmless freeze in seconds; less than other gateways wait before they declare a loss.
            on_frozen: Called in the event loop by the first `check` after a longer one.
            clock: Monotonic seconds; it must advance while the loop is busy.
        """
        self.delay = 0.0
        """Seconds by which the event loop's last timer was late."""
        self._limit = limit
        self._on_frozen = on_frozen
        self._clock = clock
        self._running_at = self._beat_at = clock()
        self._loop = asyncio.get_running_loop()
        self._timer = self._loop.call_later(_BEAT, self._beat)
        self._stopping = threading.Event()
        threading.Thread(target=self._watch, name="stall-watchdog", daemon=True).start()

    @property
    def still_for(self) -> float:
        """Seconds for which the event loop's timer is overdue. Any thread may ask."""
        return max(0.0, self._clock() - self._beat_at - _BEAT)

    def check(self) -> None:
        """Report a freeze, once; cheap enough for each packet."""
        now = self._clock()
        if (gap := now - self._running_at) > self._limit:
            log.warning("The process was frozen for %.1f s; disconnecting all clients", gap)
            self._running_at = now
            self._on_frozen()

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
        self.delay = self.still_for
        self.check()
        self._beat_at = self._clock()
        self._timer = self._loop.call_later(_BEAT, self._beat)
