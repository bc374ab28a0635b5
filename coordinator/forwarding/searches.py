"""Searches of the persisted log for the messages that the store has trimmed from one queue. No I/O.

A search is a generator. It yields each part of the log that it needs, and `OffsetRangeReader.advance` passes it the
records, a slice at a time. So any number of searches share each pass over the log, and can take turns (I27).
"""

import sys
from collections.abc import Callable, Generator
from typing import NamedTuple

from pyroaring import BitMap64

from sluicemq.contracts.overflow import Overflow
from sluicemq.contracts.persisted_log import (
    ClearedMessages,
    Repeats,
    UnfinishedMessages,
    is_shared,
    offsets_within,
)
from sluicemq.contracts.persisted_record import Event, EventKind, Message

_FIRST_SPAN = 5_000  # records that a backward search begins with
_REPLAYED = 100_000  # records; a router saves its position about every 5 s, and repeats the rest


class Scan(NamedTuple):
    """A request for one key's records within some offsets, in order and with duplicates."""

    key: str
    offsets: range
    take: Callable[[Message | Event], bool]
    """Returns True once it needs no further record."""


type Search[Result] = Generator[Scan, None, Result]


class RunningSearch[Result]:
    """A search, and how far it has come."""

    scan: Scan
    """What it still needs of its current part."""
    result: Result
    """Set when it `is_done`."""

    def __init__(self, search: Search[Result]) -> None:
        self.is_done = False
        self._search = search
        self._begin_next_part()

    def skip_to(self, offset: int) -> None:
        """It has taken all records of its scan before this offset."""
        offsets = self.scan.offsets
        self.scan = self.scan._replace(offsets=range(max(offsets.start, offset), offsets.stop))
        if not self.scan.offsets:
            self._begin_next_part()

    def _begin_next_part(self) -> None:
        try:
            self.scan = next(self._search)
        except StopIteration as finished:
            self.result = finished.value
            self.is_done = True


def unfinished(
    key: str,
    offsets: range,
    end: int,
    is_wanted: Callable[[Message], bool] = lambda _: True,
    expected: int = sys.maxsize,
) -> Search[BitMap64]:
    """Where a queue has unfinished messages within `offsets`, as of `end`; `expected` is the store's count."""
    if not offsets:
        return BitMap64()
    found = UnfinishedMessages(offsets, is_wanted)
    yield Scan(key, range(offsets.start, end), found.take)
    if is_wanted is is_shared:  # dispatchers write each message once
        return found.offsets
    return (yield from _originals(key, found, end, expected))


def owed(key: str, overflow: Overflow, end: int) -> Search[BitMap64]:
    """Where an overflow has the messages that every reader of its queue must restore."""
    if overflow.owed_from is None:
        return unfinished(key, overflow.shared, end, is_shared)
    return unfinished(key, overflow.owed, end, expected=overflow.unsettled)


def cleared(key: str, offsets: range, end: int) -> Search[BitMap64]:
    """Where a session's end has cleared unfinished shared messages within `offsets`."""
    found = ClearedMessages(offsets, is_shared)
    yield Scan(key, range(offsets.start, end), found.take)
    return found.offsets


def unsettled(key: str, overflow: Overflow, end: int) -> Search[BitMap64]:
    """Where an overflow has unfinished messages that no forwarder has given up yet."""
    if overflow.owed_from is not None:
        return (yield from owed(key, overflow, end))
    span = max(_FIRST_SPAN, end - overflow.last)  # each pass reads that much anyway
    while True:  # backwards, because an overflow can span days of the log
        start = max(overflow.first, overflow.last - span)
        found = _UnsettledMessages(range(start, overflow.last + 1), overflow.first)
        yield Scan(key, range(start, end), found.take)
        if start <= found.floor:
            return offsets_within((yield from _originals(key, found, end)), range(found.floor, end))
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


def _originals(
    key: str, found: UnfinishedMessages, end: int, expected: int = sys.maxsize
) -> Search[BitMap64]:
    """Those of a search's results that repeat no message from before the search's start.

    A source's messages are in order, so only its first ones can be such duplicates. It looks back as far as a router
    usually repeats, and further only while more were found than the store has counted.
    """
    start = found.within.start
    span = _FIRST_SPAN
    while found.offsets:
        earlier = _EarlierMessages()
        yield Scan(key, range(max(start - span, 0), start), earlier.take)
        highest = earlier.repeats.highest
        if any(lowest <= highest.get(source, -1) for source, lowest in found.lowest.items()):
            found = UnfinishedMessages(found.within, found.is_wanted, earlier.repeats)
            yield Scan(key, range(start, end), found.take)
        is_certain = span >= start or found.lowest.keys() <= earlier.acknowledged_sources
        if is_certain or (span >= _REPLAYED and len(found.offsets) <= expected):
            break
        span = max(_REPLAYED, 10 * span)
    return found.offsets


class _EarlierMessages:
    def __init__(self) -> None:
        self.repeats = Repeats()
        self.acknowledged_sources: set[int] = set()
        """Each has a message here that was acknowledged, and so is an original."""
        self._sources: dict[int, BitMap64] = {}
        """The messages' offsets, by source partition."""

    def take(self, record: Message | Event) -> bool:
        if isinstance(record, Message):
            source = record.source_partition
            if not self.repeats.is_repeat(source, record.source_offset, record.client_id, record.filter):
                self._sources.setdefault(source, BitMap64()).add(record.offset)
        elif record.kind is EventKind.ACKED:
            for source in self._sources.keys() - self.acknowledged_sources:
                if any(map(self._sources[source].__contains__, record.offsets)):
                    self.acknowledged_sources.add(source)
        return False
