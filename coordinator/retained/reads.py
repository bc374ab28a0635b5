"""Serves the retained-message reads of one edge."""

import asyncio
from collections import OrderedDict
from collections.abc import Callable, Collection
from dataclasses import dataclass
from functools import partial

from coordinator.retained.cursor import CopyPath, RetainedCursor, copy_bytes
from coordinator.retained.ordered_copies import OrderedCopies
from coordinator.retained.queued_copies import QueuedCopies
from coordinator.services import Answer
from sluicemq.contracts.link.retained import (
    NextRetainedPage,
    ReadRetained,
    RetainedCopy,
    RetainedPage,
    Snapshot,
    filter_weight,
)
from sluicemq.contracts.ordering import TopicPartitioner
from sluicemq.contracts.publish_record import NO_PROPERTIES
from sluicemq.contracts.retained_view import RetainedView

_MAX_OPEN_FILTERS = (
    100_000  # beyond this the longest idle read is dropped, and the edge restarts it on demand
)


@dataclass(frozen=True)
class ReadSources:
    """What the reads of all edges share."""

    view: RetainedView
    partitioner: TopicPartitioner
    snapshot: Callable[[], Snapshot]
    when_current: Callable[[Collection[str], Callable[[], None]], None]
    """Calls back when the view has every value of these filters that is being published by now."""
    queued: QueuedCopies
    ordered: OrderedCopies


@dataclass(slots=True)
class _Read:
    id: int
    snapshot: Snapshot
    paged: RetainedCursor
    queued: dict[CopyPath, RetainedCursor]
    """The copies for a persistent session's log that the answer waits for."""
    weight: int
    answer: Answer
    page: list[RetainedCopy] | None = None
    queued_end: int = 0
    is_refused: bool = False

    def close(self) -> None:
        self.paged.close()
        for cursor in self.queued.values():
            cursor.close()


class PeerReads:
    """A read waits at the barrier, then is busy while it has an open query and idle between queries."""

    def __init__(self, sources: ReadSources) -> None:
        self._sources = sources
        self._waiting: dict[int, tuple[ReadRetained, Answer]] = {}
        self._busy: dict[int, _Read] = {}
        self._idle: OrderedDict[int, _Read] = OrderedDict()
        self._idle_weight = 0

    def open(self, query: ReadRetained, answer: Answer) -> None:
        """Handle `ReadRetained`."""
        self.cancel(query.read_id)
        self._waiting[query.read_id] = query, answer
        self._sources.when_current([wanted.filter for wanted in query.filters], partial(self._start, query))

    def next_page(self, query: NextRetainedPage, answer: Answer) -> None:
        """Handle `NextRetainedPage`."""
        read = self._take_idle(query.read_id)
        if read is None:
            answer(RetainedPage(is_lost=True))
            return
        self._busy[read.id] = read
        read.answer = answer
        read.paged.skip(query.unsubscribed)
        fill_page(read.paged, query.max_bytes, partial(self._filled, read))

    def cancel(self, read_id: int) -> None:
        """Handle `CancelRetainedRead`."""
        self._take_idle(read_id)
        if read_id in self._waiting:
            _, answer = self._waiting.pop(read_id)
            answer(RetainedPage())
        if (read := self._busy.pop(read_id, None)) is not None:
            read.close()
            read.answer(RetainedPage())

    def close(self) -> None:
        """Abandon all reads without an answer, which the edge would take for a complete one."""
        for read in self._busy.values():
            read.close()
        self._waiting.clear()
        self._busy.clear()
        self._idle.clear()

    def _start(self, query: ReadRetained) -> None:
        if query.read_id not in self._waiting or self._waiting[query.read_id][0] is not query:
            return
        _, answer = self._waiting.pop(query.read_id)
        sources = self._sources
        snapshot = sources.snapshot() if query.restart_at is None else query.restart_at
        if any(sources.view.may_match(wanted.filter) for wanted in query.filters):
            self._copy(query, snapshot, answer)
        else:  # as for most command topics
            answer(RetainedPage(snapshot=snapshot, retained_count=len(sources.view)))

    def _copy(self, query: ReadRetained, snapshot: Snapshot, answer: Answer) -> None:
        sources = self._sources
        queued = {}
        cursor_of = partial(RetainedCursor, sources.view, sources.partitioner)
        if query.is_persistent and query.restart_at is None:
            for path in (CopyPath.QUEUED, CopyPath.ORDERED):
                if not (cursor := cursor_of(query, snapshot, path)).is_done:
                    queued[path] = cursor
        paged = cursor_of(query, snapshot, CopyPath.PAGED)
        weight = sum(filter_weight(wanted.filter) for wanted in query.filters)
        read = self._busy[query.read_id] = _Read(query.read_id, snapshot, paged, queued, weight, answer)
        for path, cursor in list(queued.items()):
            copies = sources.queued if path is CopyPath.QUEUED else sources.ordered
            copies.add(query, cursor, partial(self._queued, read, path))
        fill_page(paged, query.max_bytes, partial(self._filled, read), may_be_empty=query.may_be_empty)

    def _queued(self, read: _Read, path: CopyPath, end: int) -> None:
        read.is_refused |= read.queued.pop(path).is_refused
        read.queued_end = max(read.queued_end, end)
        self._answer(read)

    def _filled(self, read: _Read, copies: list[RetainedCopy]) -> None:
        read.page = copies
        self._answer(read)

    def _answer(self, read: _Read) -> None:
        if read.page is None or read.queued or self._busy.get(read.id) is not read:
            return
        del self._busy[read.id]
        copies = tuple(read.page)
        read.page = None
        if has_more := not read.paged.is_done:
            while self._idle_weight >= _MAX_OPEN_FILTERS:
                self._take_idle(next(iter(self._idle)))
            self._idle[read.id] = read
            self._idle_weight += read.weight
        read.answer(
            RetainedPage(
                copies,
                has_more,
                read.snapshot,
                len(self._sources.view),
                queued_end=read.queued_end,
                is_refused=read.is_refused,
            )
        )

    def _take_idle(self, read_id: int) -> _Read | None:
        if (read := self._idle.pop(read_id, None)) is not None:
            self._idle_weight -= read.weight
        return read


def fill_page(
    cursor: RetainedCursor,
    max_bytes: int,
    done: Callable[[list[RetainedCopy]], None],
    *,
    may_be_empty: bool = False,
) -> None:
    """Call `done`, perhaps at once, with the copies that fit. The first always fits, unless `may_be_empty`."""
    _fill(cursor, [], max_bytes, done, may_be_empty)


def _fill(
    cursor: RetainedCursor,
    copies: list[RetainedCopy],
    room: int,
    done: Callable[[list[RetainedCopy]], None],
    may_be_empty: bool,
) -> None:
    while (found := cursor.peek()) is not None:
        wanted, retained = found
        room -= copy_bytes(retained)
        if room < 0 and (copies or may_be_empty):
            break
        qos = min(retained.qos, wanted.qos)
        properties = None if retained.properties is NO_PROPERTIES else retained.properties
        position = retained.partition, retained.offset
        moved_to = cursor.moved_to(retained)
        copies.append(
            RetainedCopy(wanted.index, retained.topic, retained.payload, qos, *position, properties, moved_to)
        )
        cursor.advance()
    if found is None and not cursor.is_done:
        asyncio.get_running_loop().call_soon(_fill, cursor, copies, room, done, may_be_empty)
    else:
        done(copies)
