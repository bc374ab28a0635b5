"""Searches of the persisted log for the messages that the store's limit has trimmed from one queue. No I/O.

A search is a generator. It yields each part of the log that it needs, and `OffsetRangeReader.search` passes it the
records. So any number of searches share each pass over the log (I27).
"""

from array import array
from collections.abc import Callable, Generator, Sequence
from typing import NamedTuple

from sluicemq.contracts.overflow import Overflow
from sluicemq.contracts.persisted_log import (
    ClearedMessages,
    Repeats,
    UnfinishedMessages,
    has_offset,
    is_shared,
)
from sluicemq.contracts.persisted_record import Event, EventKind, Message

MOST_TOGETHER = 2_000
"""Searches in one pass. Each part of the log that it reads is offered to all of them."""
_FIRST_SPAN = 5_000  # records that a backward search begins with
_REPLAYED = 100_000  # records; a router saves its position about every 5 s, and repeats the rest


class Scan(NamedTuple):
    """A request for one key's records within some offsets, in order and with duplicates."""

    key: str
    offsets: range
    take: Callable[[Message | Event], bool]
    """Returns True once it needs no further record."""


type Search[Result] = Generator[Scan, None, Result]


def unfinished(
    key: str, offsets: range, is_wanted: Callable[[Message], bool], end: int
) -> Search[Sequence[int]]:
    """Where a queue has unfinished messages of a kind within `offsets`, as of the log's `end`."""
    if not offsets:
        return ()
    found = UnfinishedMessages(offsets, is_wanted)
    yield Scan(key, range(offsets.start, end), found.take)
    if is_wanted is is_shared:  # dispatchers write each message once
        return found.offsets
    return (yield from _originals(key, found.offsets))


def cleared(key: str, offsets: range, end: int) -> Search[Sequence[int]]:
    """Where a session's end has cleared unfinished shared messages within `offsets`."""
    found = ClearedMessages(offsets, is_shared)
    yield Scan(key, range(offsets.start, end), found.take)
    return found.offsets


def unsettled(key: str, overflow: Overflow, end: int) -> Search[Sequence[int]]:
    """Where an overflow has unfinished messages that no forwarder has given up yet."""
    span = max(_FIRST_SPAN, end - overflow.last)  # each pass reads that much anyway
    while True:  # backwards, because an overflow can span days of the log
        start = max(overflow.first, overflow.last - span)
        found = _UnsettledMessages(range(start, overflow.last + 1), overflow.first)
        yield Scan(key, range(start, end), found.take)
        if start <= found.floor:
            return (yield from _originals(key, [offset for offset in found.offsets if offset >= found.floor]))
        span *= 4


class _UnsettledMessages(UnfinishedMessages):
    def __init__(self, offsets: range, floor: int) -> None:
        super().__init__(offsets, lambda _: True)
        self.floor = floor
        """Forwarders have given up the messages below it."""

    def take(self, record: Message | Event) -> bool:
        if isinstance(record, Event) and record.kind is EventKind.TRIMMED:
            self.floor = max(self.floor, record.offsets[0])
        elif isinstance(record, Event) and record.kind is EventKind.DROPPED:
            self.floor = max(self.floor, record.offsets[0] + 1)
        return super().take(record)


def _originals(key: str, offsets: Sequence[int]) -> Search[Sequence[int]]:
    """Those of a search's results that repeat no message from before the search's start."""
    if not offsets:
        return ()
    for span in (_FIRST_SPAN, _REPLAYED):
        found = _Originals(offsets)
        yield Scan(key, range(offsets[0] - span, offsets[-1] + 1), found.take)
        if found.is_certain or span >= offsets[0]:
            break
    return found.offsets


class _Originals:
    def __init__(self, candidates: Sequence[int]) -> None:
        self.offsets = array("Q")
        self._candidates = candidates
        self._repeats = Repeats()
        self._earlier_sources: dict[int, int] = {}
        """By offset, the source partitions of the messages before the first candidate."""
        self._sources: set[int] = set()
        self._acknowledged_sources: set[int] = set()

    @property
    def is_certain(self) -> bool:
        """Whether each source has an earlier message that was acknowledged, and so is an original."""
        return self._sources <= self._acknowledged_sources

    def take(self, record: Message | Event) -> bool:
        if isinstance(record, Message):
            self._take_message(record)
        elif record.kind is EventKind.ACKED:
            for offset in self._earlier_sources.keys() & record.offsets:
                self._acknowledged_sources.add(self._earlier_sources.pop(offset))
        return False

    def _take_message(self, message: Message) -> None:
        source = message.source_partition
        if self._repeats.is_repeat(source, message.source_offset, message.client_id, message.filter):
            return
        if message.offset < self._candidates[0]:
            self._earlier_sources[message.offset] = source
        elif has_offset(self._candidates, message.offset):
            self.offsets.append(message.offset)
            self._sources.add(source)
