"""The holder of each exclusive filter. Every coordinator derives the same from the subscription log.

A claim is a subscription to `$exclusive/<filter>`, so all claims of a filter are ordered by one partition. The first
one wins, until its tombstone. The winner then rewrites its record with the QoS `HELD`, which wins unconditionally:
after compaction, a rejected claim may precede it.
"""

from __future__ import annotations

from contracts.subscription_record import HELD
from sluicemq.formats.topics import is_exclusive


class ExclusiveClaims:
    """Filter, with its prefix → client id."""

    def __init__(self) -> None:
        self._holders: dict[str, str] = {}

    def __len__(self) -> int:
        return len(self._holders)

    def holder(self, filter: str) -> str | None:
        """A filter's holder, as far as the log has been read."""
        return self._holders.get(filter)

    def read(self, client_id: str, filter: str, qos: int) -> None:
        """Apply a subscription; one that is not exclusive is ignored."""
        if is_exclusive(filter) and (qos >= HELD or filter not in self._holders):
            self._holders[filter] = client_id

    def end(self, client_id: str, filter: str) -> None:
        """Apply a tombstone; that of a rejected claim changes nothing."""
        if self._holders.get(filter) == client_id:
            del self._holders[filter]
