"""Rate limits by client id or address, which are dropped when idle. Pure."""

from collections.abc import Sequence
from weakref import WeakValueDictionary

from edge.gateway.limits.rate import Rate
from sluicemq.configuration.rates import Window


class KeyedRates:
    """Keeps an unused rate for one to two of its longest windows; by then it is as full as a new one."""

    def __init__(self, windows: Sequence[Window]) -> None:
        self._windows = windows
        self._period = max(window.seconds for window in windows)
        self._rates: WeakValueDictionary[str, Rate] = WeakValueDictionary()
        self._recent: set[Rate] = set()
        self._older: set[Rate] = set()
        self._turn_at = float("-inf")

    def of(self, key: str, now: float) -> Rate:
        """A key's rate. It is kept at least while the caller references it."""
        rate = self._rates.get(key)
        if rate is None:
            rate = self._rates[key] = Rate(self._windows)
        self._hold(rate, now)
        return rate

    def keep(self, key: str, now: float) -> None:
        """Keep a key's rate for another period; call it before dropping the last reference."""
        rate = self._rates.get(key)
        if rate is not None:
            self._hold(rate, now)

    def _hold(self, rate: Rate, now: float) -> None:
        if now >= self._turn_at:
            # After a whole period without a rotation, the recent rates are idle too.
            self._older = self._recent if now < self._turn_at + self._period else set()
            self._recent = set()
            self._turn_at = now + self._period
        self._recent.add(rate)
