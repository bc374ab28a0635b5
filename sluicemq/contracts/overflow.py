"""What a store remembers of the messages that it has trimmed from one queue.

Its layout is in docs/development/persistence-format.md.

A trimmed message is still in `tbmq.msg.persisted`. Unless the user has set a limit, the store is only a cache, and the
message stays *owed* for its time to live: whoever reads the queue restores it from the log.

Under a limit, that holds only for a connected client, and for a share member's shared messages. The sink does not know
who is connected, so a message counts as dropped only after a forwarder's `dropped` event.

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
    """Those up to here are finished, or a connection has begun without them, so no later one needs to know of them."""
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
    """It lasts until a `loaded` mark covers it, and its size is constant however far the client falls behind."""

    first: int
    last: int
    """The lowest and the highest offset that were trimmed."""
    total: int
    """How many messages were trimmed."""
    unsettled: int
    """How many of them are neither acknowledged nor dropped. A repeated acknowledgement makes it too low."""
    shared_from: int | None = None
    """The offset of the first shared message among them, while a member may still get any."""
    owed_from: int | None = None
    """The offset from which all unfinished ones are owed. None under a limit, or if all are past their time to live."""
    spared_below: int | None = None
    """Messages below this offset are above the limit but still stored, because the log no longer has them.

    They are trimmed by a forwarder's `trimmed` event, which shows that no connection is waiting for them.
    """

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
        if self.shared_from is None:
            return range(0)
        return range(max(self.shared_from, self.owed_from or 0), self.last + 1)

    @property
    def owed(self) -> range:
        """The same for all that the next reader of the queue must restore."""
        return self.shared if self.owed_from is None else range(self.owed_from, self.last + 1)

    @property
    def may_drop(self) -> bool:
        """Whether a limit drops some of its messages unless a connection takes them."""
        return self.owed_from is None and (self.unsettled > 0 or self.spared_below is not None)

    def mark_below(self, offset: int, remaining: int) -> OverflowMark | None:
        """Names those below an offset, given how many are not; None if it names none."""
        if offset <= self.first:
            return None
        return OverflowMark(min(offset - 1, self.last), max(self.total - remaining, 0))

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
        first = min(loaded.last + 1, self.last) if self._has(loaded) else self.first
        rest = replace(
            self,
            first=first,
            unsettled=remaining,
            shared_from=None if dropped == self.mark else self.shared_from,
            owed_from=None if self.owed_from is None else max(self.owed_from, first),
            spared_below=None if self._has(dropped) else self.spared_below,
        )
        return None if loaded == self.mark else rest, unsettled - remaining

    def _has(self, mark: OverflowMark) -> bool:
        """False for the mark of an earlier overflow."""
        return mark.last >= self.first and mark.total <= self.total
