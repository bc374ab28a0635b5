"""Limits how much of the spool is between the edge and the coordinator's commit.

Heartbeats, fences and other edges' records queue behind it (I14). So the window grows only while commits return about
as fast as on an idle link.
"""

from __future__ import annotations

import math

from edge.gateway.spool.batches import Batch

_MIN_BYTES, _MAX_BYTES = 64 << 10, 8 << 20
_MESSAGE_BYTES = 512  # added for each message, because the coordinator's time depends on their number
_QUEUEING = 1.0  # seconds of delay that the drain may cause


class Window:
    """No I/O and no clock."""

    def __init__(self) -> None:
        self._size, self._used = _MIN_BYTES, 0
        self._fastest = math.inf
        self._growth = 0

    @property
    def has_room(self) -> bool:
        """Whether another batch may be sent."""
        return self._used < self._size

    def sent(self, batch: Batch) -> None:
        """Charge a batch."""
        self._used += _cost(batch)
        if not self.has_room:  # only a full window tests the link
            self._growth = self._size

    def committed(self, batch: Batch, seconds: float) -> None:
        """Refund a batch that was sent this long ago."""
        cost = _cost(batch)
        self._used -= cost
        self._fastest = min(self._fastest, seconds)
        if seconds > self._fastest + _QUEUEING:
            self._size = max(self._size - cost // 2, _MIN_BYTES)
        elif self._growth > 0:
            self._growth -= cost
            self._size = min(self._size + cost // 2, _MAX_BYTES)


def _cost(batch: Batch) -> int:
    return len(batch.data) + batch.length * _MESSAGE_BYTES
