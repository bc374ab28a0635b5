"""What a store remembers of the messages that its limit has trimmed from one queue (docs/persistence.md#limits).

A trimmed message is still in `tbmq.msg.persisted`, from where a connected client gets it. The sink does not know who is
connected, so the message counts as dropped only after a forwarder's `dropped` event. A share member's shared messages
are never dropped: whoever reads its queue restores them from the log.

`stores/write_batch.lua` follows the same rules as `Overflow.settled`.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import NamedTuple


class OverflowMark(NamedTuple):
    """An overflow as a forwarder has seen it; the value of a `dropped` event."""

    last: int
    total: int


@dataclass(frozen=True, slots=True)
class Overflow:
    """Its size is constant, however far a client falls behind."""

    first: int
    last: int
    """The lowest and the highest offset that were trimmed."""
    total: int
    """How many messages were trimmed."""
    unsettled: int
    """How many of them are neither acknowledged nor dropped. A repeated acknowledgement makes it too low."""
    shared_from: int | None = None
    """The offset of the first shared message among them, in a member's queue."""

    @property
    def mark(self) -> OverflowMark:
        """Names the messages that were trimmed so far."""
        return OverflowMark(self.last, self.total)

    @property
    def shared(self) -> range:
        """The offsets at which the log can have shared messages that the store lacks."""
        return range(0) if self.shared_from is None else range(self.shared_from, self.last + 1)

    def settled(self, finished: int, dropped: OverflowMark | None) -> tuple[Overflow | None, int]:
        """Apply a batch's events. Applying a mark again changes nothing.

        Args:
            finished: How many of the trimmed messages the client has acknowledged.
            dropped: Nobody will deliver the rest of those up to this mark.

        Returns:
            What remains, if anything, and how many messages are dropped now.
        """
        remaining = unsettled = max(self.unsettled - finished, 0)
        if dropped is not None and dropped.last >= self.first and dropped.total <= self.total:
            remaining = min(unsettled, self.total - dropped.total)
        is_over = dropped == self.mark or not (remaining or self.shared)
        return None if is_over else replace(self, unsettled=remaining), unsettled - remaining
