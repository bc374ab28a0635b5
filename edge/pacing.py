"""Spreads messages evenly over time. No I/O."""

_GRAIN = 0.05  # seconds of unused allowance that carry over, because timers fire late


class Pace:
    """Limits a rate, independently of the timers' resolution."""

    def __init__(self, rate: float, now: float) -> None:
        """`rate` is in messages per second, 0 for no limit."""
        self._interval = 1.0 / rate if rate else 0.0
        self._next_at = self._counted_at = now

    def wait(self, now: float, count: int = 1) -> float:
        """0 if so many messages may be sent now, which counts them; otherwise the seconds to wait."""
        if self._next_at > now:
            return self._next_at - now
        if self._interval:
            self._counted_at = max(self._next_at, now - _GRAIN)
            self._next_at = self._counted_at + count * self._interval
        return 0.0

    def refund(self) -> None:
        """What `wait` has just counted was not sent."""
        self._next_at = self._counted_at
