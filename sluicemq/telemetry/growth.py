"""The rate at which a total grows, for status reports."""

import time

_SHORTEST = 4.0  # seconds; a report is also written after each change, and must not hide a burst


class Growth:
    """Follows one total that starts at 0."""

    def __init__(self) -> None:
        self._at = time.monotonic()
        self._total = 0
        self._rate = 0.0

    def per_second(self, total: int) -> float:
        """The rate over about the last interval between reports."""
        now = time.monotonic()
        if now - self._at >= _SHORTEST:
            self._rate = round((total - self._total) / (now - self._at), 1)
            self._at = now
            self._total = total
        return self._rate
