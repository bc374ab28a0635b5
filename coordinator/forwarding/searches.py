"""Searches of the persisted log for the messages that the store has trimmed from one queue. No I/O.

A search is a generator. It yields each part of the log that it needs, and `OffsetRangeReader.advance` passes it the
records, a slice at a time. So any number of searches share each pass over the log, and can take turns (I27).

A result can include the duplicates that no event has flagged before the search's end. The caller has those from the
store's position (`sluicemq.contracts.duplicates`). Dispatchers write none.
"""

from collections.abc import Callable, Generator
from typing import NamedTuple

from pyroaring import BitMap64

from sluicemq.contracts.overflow import Overflow
from sluicemq.contracts.persisted_log import ClearedMessages, UnfinishedMessages, is_shared, offsets_within
from sluicemq.contracts.persisted_record import Event, EventKind, Message

_FIRST_SPAN = 5_000  # records that a backward search begins with


class Scan(NamedTuple):
    """A request for one key's records within some offsets, in order, with duplicates and their flags."""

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
    key: str, offsets: range, end: int, is_wanted: Callable[[Message], bool] = lambda _: True
) -> Search[BitMap64]:
    """Where a queue has unfinished messages within `offsets`, as of `end`."""
    if not offsets:
        return BitMap64()
    found = UnfinishedMessages(offsets, is_wanted)
    yield Scan(key, range(offsets.start, end), found.take)
    return found.offsets


def owed(key: str, overflow: Overflow, end: int) -> Search[BitMap64]:
    """Where an overflow has the messages that every reader of its queue must restore."""
    if overflow.owed_from is None:
        return unfinished(key, overflow.shared, end, is_shared)
    return unfinished(key, overflow.owed, end)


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
            return offsets_within(found.offsets, range(found.floor, end))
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
