"""Reads share groups' parked messages in the background, while the dispatcher serves all other groups (I27).

A member returns to a group that has parked messages. Until it has them all, the group's new messages are parked behind
them, to keep the order. A read alone would never catch up with those, so the dispatcher also remembers what it parks
meanwhile. The group is served directly again once both are used up.

A queue is a list of offsets. The store can trim their messages, which then come from the log.
"""

from array import array
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice, takewhile

from pyroaring import BitMap64

from coordinator.forwarding.backlogs import Backlogs
from coordinator.forwarding.searches import RunningSearch
from coordinator.shares.dispatch import SharedMessage
from sluicemq.contracts.persisted_record import MESSAGE_BYTES, Message

PORTION, PORTION_BYTES = 4_000, 4 << 20
"""Of one read, and so of one transaction. It has more messages than a batch can park meanwhile."""
_LOGGED_SPAN = 100_000
"""Offsets that one read of trimmed messages covers, so that other groups get their turns."""
REMEMBERED_BYTES = 4 << 20
"""Of one partition's newly parked messages. Of further ones it keeps only the offsets."""


@dataclass(frozen=True, slots=True, eq=False)
class Read:
    """A queue's next step: its listing, then each slice of a search if it has an overflow, and then each portion."""

    queue: ParkedQueue
    search: RunningSearch[BitMap64] | None = None
    offsets: Sequence[int] = ()

    @property
    def needs_listing(self) -> bool:
        """Whether it is the first."""
        return self.search is None and not self.offsets


@dataclass(frozen=True, slots=True)
class Found:
    """The result of a `Read`."""

    offsets: Sequence[int] = ()
    """Of parked messages that the queue may not know yet."""
    messages: Sequence[Message] = ()
    gone: Sequence[int] = ()
    """The offsets that neither the store nor the log has. The sink counts those."""
    search: RunningSearch[BitMap64] | None = None
    """That of its overflow. It has to end before any message is given, because it finds the oldest."""
    is_limited: bool = False
    """Whether a limit has made that overflow."""


@dataclass(eq=False)
class ParkedQueue:
    """A group's parked messages, from a member's return until it has them all or leaves. No I/O."""

    group: str
    is_listed: bool = False
    is_reading: bool = False
    _offsets: BitMap64 = field(default_factory=BitMap64)
    _trimmed: BitMap64 = field(default_factory=BitMap64)
    _messages: dict[int, SharedMessage] = field(default_factory=dict)
    _search: RunningSearch[BitMap64] | None = None
    _is_limited: bool = False
    size: int = 0
    """Of the messages in memory, in bytes."""

    def __len__(self) -> int:
        return len(self._offsets)

    @property
    def stored(self) -> int:
        """How many of its messages no limit had trimmed. The sink counts the others if they are lost."""
        return len(self._offsets - self._trimmed if self._is_limited else self._offsets)

    def add(self, offset: int, message: SharedMessage | None) -> None:
        """Add a parked message, or only its offset."""
        self._offsets.add(offset)
        if message is not None and offset not in self._messages:
            # Its offset in `tbmq.msg.shared` no longer identifies it, and any QoS takes a transaction now.
            self._messages[offset] = SharedMessage(self.group, 2, message.value, message.headers)
            self.size += _size_of(message)

    def next_read(self) -> Read | None:
        """What it needs before it can give further messages. Pass the result to `take`."""
        if self.is_reading or self.can_give:
            return None
        self.is_reading = True
        if not self.is_listed:
            return Read(self, self._search)
        unread = takewhile(lambda offset: offset not in self._messages, self._offsets)
        if (first := self._offsets.min()) in self._trimmed:
            unread = takewhile(lambda offset: offset < first + _LOGGED_SPAN, unread)
        return Read(self, offsets=array("q", islice(unread, PORTION)))

    def take(self, read: Read, found: Found | None) -> None:
        """`found` is None if the read has failed."""
        self.is_reading = False
        if found is None:
            return
        self._is_limited |= found.is_limited
        search = self._search = found.search or read.search
        self.is_listed = search is None or search.is_done
        if search is not None and search.is_done:
            self._trimmed = search.result
            self._offsets |= self._trimmed
        self._offsets |= BitMap64(iter(found.offsets))  # It would take an array's bytes as they are.
        self._offsets -= BitMap64(found.gone)
        for message in found.messages:
            self.add(message.offset, SharedMessage(self.group, 2, message.value, message.headers))

    @property
    def can_give(self) -> bool:
        """Whether it has its oldest message in memory, or none is left."""
        return self.is_listed and (not self._offsets or self._offsets.min() in self._messages)

    def oldest(self) -> list[tuple[int, SharedMessage]]:
        """Its first messages with their offsets, as far as they are in memory."""
        offsets = takewhile(self._messages.__contains__, self._offsets)
        return [(offset, self._messages[offset]) for offset in offsets]

    def remove(self, given: Sequence[tuple[int, SharedMessage]]) -> None:
        """These have been committed to a member."""
        for offset, message in given:
            self._offsets.remove(offset)
            del self._messages[offset]
            self.size -= _size_of(message)


def _size_of(message: SharedMessage) -> int:
    return MESSAGE_BYTES + len(message.value) + sum(len(value or b"") for _, value in message.headers)


def list_queues(backlogs: Backlogs, reads: list[Read]) -> Iterator[tuple[Read, Found]]:
    """Answer some first reads in one pass. Blocks, and raises as `Backlogs.read_some` does."""
    by_group = {read.queue.group: read for read in reads}
    for group, queue in backlogs.read_some(list(by_group)).items():
        overflow = queue.overflow
        if overflow is not None and (overflow.owed or overflow.unsettled):
            search = backlogs.search_unsettled(group, overflow)
            yield by_group[group], Found(queue.offsets, search=search, is_limited=overflow.owed_from is None)
        else:
            yield by_group[group], Found(queue.offsets, queue.messages)


def read_further(backlogs: Backlogs, read: Read) -> Found:
    """Answer any later read. It blocks and raises likewise."""
    group = read.queue.group
    if read.search is not None:
        backlogs.advance(read.search)
        return Found()
    messages = []
    room = PORTION_BYTES
    examined = read.offsets
    for message in backlogs.messages(group, read.offsets):
        messages.append(message)
        room -= message.memory_bytes
        if room <= 0:
            examined = [offset for offset in read.offsets if offset <= message.offset]
            break
    gone = set(examined).difference(message.offset for message in messages)
    return Found(messages=messages, gone=sorted(gone))
