"""One APPLICATION's progress in its Kafka topic. No I/O.

    below the floor      complete
    floor … position     read: in flight, complete, or skipped (duplicates and markers)
    from position on     not read yet, though some may be known to be complete or received

The floor is the first incomplete offset. Deduplication state is kept both at the position and at the floor, so a
connection that reads again from the floor finds the same duplicates.
"""

from collections import deque
from enum import Enum, auto

from sluicemq.contracts.application_progress import Progress, offsets_of, ranges_of, unfinished
from sluicemq.contracts.persisted_log import Repeats
from sluicemq.contracts.routed_record import Route
from sluicemq.contracts.shared_record import is_group

_NO_CLIENT = ""  # a topic has one client, so deduplication needs no client id


class RecordKind(Enum):
    """What to do with a record."""

    NEW = auto()
    """Send it."""
    RECEIVED = auto()
    """Only PUBREL remains to be sent."""
    NOTHING = auto()
    """It is complete, or a duplicate."""


class Reading:
    """The progress during one connection."""

    def __init__(self, progress: Progress) -> None:
        self.position = progress.floor
        """Everything before this offset has been read."""
        self.repeated = 0
        """The number of duplicates."""
        self.is_keeping = False
        """Whether a message stays for the next connection. The floor cannot pass it, so later ones need no memory."""
        self._ahead = Repeats.from_json(progress.marks)
        self._behind = Repeats.from_json(progress.marks)
        self._deduplication: str | None = progress.marks
        self._received = set(progress.received)
        self._done = set(offsets_of(progress.acked))
        self._is_kept = unfinished(Progress(0, returned=progress.returned)) if progress.returned else None
        self._window: deque[tuple[int, int, int, str]] = deque()
        """The messages read since the floor, without duplicates: the offset, the source position, and any group."""

    @property
    def floor(self) -> int:
        """Everything before this offset is complete."""
        return self._window[0][0] if self._window else self.position

    @property
    def received_offsets(self) -> list[int]:
        """The offsets that await PUBCOMP, ascending."""
        return sorted(self._received)

    @property
    def done_above_floor(self) -> int:
        """How many complete messages the progress has to list."""
        return len(self._done)

    def take(self, offset: int, route: Route) -> RecordKind:
        """Classify the next message. One before `position` is ignored."""
        if offset < self.position:
            return RecordKind.NOTHING
        self.position = offset + 1
        if self._is_kept and not self._is_kept(offset, route.filter) and offset not in self._received:
            return RecordKind.NOTHING
        if self._ahead.is_repeat(route.partition, route.offset, _NO_CLIENT, route.filter):
            self.repeated += 1
            return RecordKind.NOTHING
        if not self.is_keeping:
            group = route.filter if is_group(route.filter) else ""
            self._window.append((offset, route.partition, route.offset, group))
        if offset in self._done:
            self._advance()
            return RecordKind.NOTHING
        return RecordKind.RECEIVED if offset in self._received else RecordKind.NEW

    def skip(self, offset: int) -> None:
        """Skip a record that is not a message."""
        self.position = max(self.position, offset + 1)

    def received(self, offset: int) -> None:
        """Record a PUBREC."""
        self._received.add(offset)

    def done(self, offset: int) -> None:
        """A message was acknowledged or dropped. It may not have been read again yet."""
        self._received.discard(offset)
        self._done.add(offset)
        self._advance()

    def progress(self) -> Progress:
        """The state for the next connection."""
        if self._deduplication is None:
            self._deduplication = self._behind.to_json()
        floor = self.floor
        if self._done and min(self._done) < floor:  # deleted by retention, so never read again
            self._done = {offset for offset in self._done if offset >= floor}
        return Progress(
            floor, self._deduplication, ranges_of(sorted(self._done)), tuple(self.received_offsets)
        )

    def _advance(self) -> None:
        window = self._window
        while window and window[0][0] in self._done:
            offset, source, source_offset, group = window.popleft()
            self._done.discard(offset)
            self._behind.is_repeat(source, source_offset, _NO_CLIENT, group)
            self._deduplication = None
