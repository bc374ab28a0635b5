"""Flags the duplicates that a forwarder's cursor has found (`sluicemq.contracts.duplicates`)."""

from coordinator.forwarding.overflows import Append
from sluicemq.contracts.duplicates import UnflaggedDuplicates

_RETRY = 10.0  # seconds after which events that the cursor has not read count as lost


class DuplicateFlagger:
    """For one partition. It waits until the cursor has read its last events, so none pile up in an outage."""

    def __init__(self, duplicates: UnflaggedDuplicates, append: Append) -> None:
        self._duplicates = duplicates
        self._append = append
        self._written_from: int | None = None
        self._retry_at = 0.0

    def tick(self, now: float) -> None:
        """Write the events that are due."""
        oldest = self._duplicates.oldest
        if oldest == self._written_from and now < self._retry_at:
            return
        self._written_from = oldest
        self._retry_at = now + _RETRY
        for event in self._duplicates.events():
            self._append(*event)
