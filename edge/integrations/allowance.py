"""How many messages may be diverted before the target must accept one again. No I/O."""

import math

_FIRST = 8  # what an outage costs if it looks like bad messages
_GROWTH = 4  # a thousand bad messages in a row then need four successes
_MEMORY_SECONDS = 600.0  # without a diversion, after which the growth is forgotten


class Allowance:
    """It grows whenever it has run out although the target worked, so that a busy refused topic does not pile up."""

    def __init__(self) -> None:
        self._size = _FIRST
        self._used = 0
        self.used_at = -math.inf
        self.is_spent = False

    def use(self, now: float) -> None:
        """A message is diverted."""
        if now - self.used_at > _MEMORY_SECONDS:
            self.shrink()
        self._used = self._used + 1
        self.used_at = now
        self.is_spent = self._used >= self._size

    def renew(self, now: float, *, may_grow: bool) -> None:
        """The target has accepted a message."""
        if self.is_spent:
            self._size *= _GROWTH if may_grow else 1
            self.used_at = now  # messages have waited for this
        self._used = 0
        self.is_spent = False

    def shrink(self) -> None:
        """The target has accepted what it refused before, so its refusals prove little."""
        self._size = _FIRST
