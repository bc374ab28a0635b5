"""What a store remembers of the messages that its limit has trimmed from one queue.

Its layout is in docs/development/persistence-format.md.

A trimmed message is still in `tbmq.msg.persisted`, from where a connected client gets it. The sink does not know who is
connected, so the message counts as dropped only after a forwarder's `dropped` event. A share member's shared messages
are never dropped: whoever reads its queue restores them from the log.

`sluicemq/stores/write_batch.lua` follows the same rules as `Overflow.settled`.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple


class OverflowMark(NamedTuple):
    """An overflow as a forwarder has seen it."""

    last: int
    total: int


NO_MARK = OverflowMark(-1, 0)


class Settlement(NamedTuple):
    """What a client's `dropped` events in one batch say."""

    dropped: OverflowMark = NO_MARK
    """Nobody will deliver the unacknowledged messages up to here."""
    loaded: OverflowMark = NO_MARK
    """A connection has begun without those up to here, so no later one needs to know of them."""
    released: int = 0
    """So many of them got a PUBREC mark only to end an exchange that the client may have open."""

    def including(self, value: Sequence[int]) -> Settlement:
        """Add an event. Its value is a mark, followed by `released` if it is also `loaded`."""
        mark = OverflowMark(*value[:2])
        released = value[2:]
        loaded = max(self.loaded, mark) if released else self.loaded
        return Settlement(max(self.dropped, mark), loaded, self.released + sum(released))


NO_SETTLEMENT = Settlement()


@dataclass(frozen=True, slots=True)
class Overflow:
    """It lasts until the client's next connection, and its size is constant however far the client falls behind."""

    first: int
    last: int
    """The lowest and the highest offset that were trimmed."""
    total: int
    """How many messages were trimmed."""
    unsettled: int
    """How many of them are neither acknowledged nor dropped. A repeated acknowledgement makes it too low."""
    shared_from: int | None = None
    """The offset of the first shared message among them, while a member may still get any."""

    @property
    def mark(self) -> OverflowMark:
        """Names the messages that were trimmed so far."""
        return OverflowMark(self.last, self.total)

    @property
    def finished(self) -> int:
        """How many of them are acknowledged or dropped."""
        return self.total - self.unsettled

    @property
    def offsets(self) -> range:
        """Where the log has the trimmed messages."""
        return range(self.first, self.last + 1)

    @property
    def shared(self) -> range:
        """The same for the shared ones."""
        return range(0) if self.shared_from is None else range(self.shared_from, self.last + 1)

    def settled(self, finished: int, settlement: Settlement, later: int = 0) -> tuple[Overflow | None, int]:
        """Apply a batch's events, which have acknowledged `finished` of the trimmed messages.

        `later` of those follow the `dropped` mark: the sink has trimmed them after the forwarder's look.

        Returns:
            What remains, if anything, and how many messages are dropped now. A repeated mark drops none.
        """
        dropped, loaded, released = settlement
        finished = max(finished - released, 0)
        unsettled = max(self.unsettled - finished, 0)
        remaining = unsettled
        if self._has(dropped):
            remaining = min(unsettled, max(self.total - dropped.total - min(later, finished), 0))
        rest = replace(
            self,
            first=min(loaded.last + 1, self.last) if self._has(loaded) else self.first,
            unsettled=remaining,
            shared_from=None if dropped == self.mark else self.shared_from,
        )
        return None if loaded == self.mark else rest, unsettled - remaining

    def _has(self, mark: OverflowMark) -> bool:
        """False for the mark of an earlier overflow."""
        return mark.last >= self.first and mark.total <= self.total
