"""Token buckets for rates of the form `count:seconds,count:seconds`. Pure.

Each window stores only the time at which its bucket is full again (the generic cell rate algorithm).
"""

from collections.abc import Iterable

from edge.gateway.connections.rate_limits import RateLimit
from sluicemq.configuration.rates import Window

_GRAIN = 1e-6  # seconds of tolerance for rounding errors


class Rate:
    """All windows apply. In `t` seconds, each allows at most `count + count * t / seconds`."""

    __slots__ = ("__weakref__", "_full_at", "_steps")

    def __init__(self, windows: Iterable[Window]) -> None:
        """The buckets start full."""
        # A token is available while the refill takes no longer than that of all other tokens.
        self._steps = tuple((window.step, window.seconds - window.step + _GRAIN) for window in windows)
        self._full_at = [float("-inf")] * len(self._steps)

    def allows(self, now: float) -> bool:
        """Whether a token is available."""
        for at, (_, slack) in zip(self._full_at, self._steps, strict=True):  # noqa: SIM110 - a third of all()'s time
            if at - now > slack:
                return False
        return True

    def spend(self, now: float) -> None:
        """Use a token, borrowing it if necessary."""
        self._full_at = [
            (at if at > now else now) + step for at, (step, _) in zip(self._full_at, self._steps, strict=True)
        ]

    def wait(self, now: float) -> float:
        """Seconds until a token is available."""
        if self.allows(now):
            return 0.0
        return max(at - now - slack for at, (_, slack) in zip(self._full_at, self._steps, strict=True))


def take(rates: Iterable[RateLimit], now: float) -> bool:
    """Use a token of each rate if all have one."""
    for rate in rates:
        if not rate.allows(now):
            return False
    for rate in rates:
        rate.spend(now)
    return True
