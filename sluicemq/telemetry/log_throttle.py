"""Keeps a recurring problem from flooding the log."""

import math


class LogThrottle:
    """Allows one line in each interval. Not thread-safe."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._quiet_until = -math.inf

    def allows(self, now: float) -> bool:
        """Whether to log at this monotonic time. If so, a new interval begins."""
        if now < self._quiet_until:
            return False
        self._quiet_until = now + self._seconds
        return True
