"""Dates spooled messages by the machine's uptime.

A site that boots without its link often has a wrong clock until NTP returns. Wall-clock times would then expire the
whole backlog.
"""

from __future__ import annotations

import time

from contracts.wall_clock import epoch_ms

_UPTIME = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)  # Linux's monotonic clock stops in suspend
_STEP_MS = 250  # a smaller difference may only be a pause between reading the two clocks


def uptime_ms() -> int:
    """A clock that is never set."""
    return time.clock_gettime_ns(_UPTIME) // 1_000_000


class Clock:
    """Relates uptime to the wall clock."""

    def __init__(self) -> None:
        self._booted_at_ms = epoch_ms() - uptime_ms()

    def booted_at_ms(self) -> int:
        """The wall-clock time of uptime 0. It changes only when the clock is set."""
        if abs((measured := epoch_ms() - uptime_ms()) - self._booted_at_ms) > _STEP_MS:
            self._booted_at_ms = measured
        return self._booted_at_ms
