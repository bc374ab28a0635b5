"""One read of retained messages: fetches its pages as the client consumes them, and survives a coordinator change."""

import asyncio
from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import count
from weakref import WeakValueDictionary

from msgspec.structs import replace
from pyroaring import BitMap64

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.outgoing import outgoing_message
from edge.gateway.subscriptions.retained.order import LiveOrder
from edge.mqtt.message import SHARED_BYTES, OutgoingMessage
from sluicemq.contracts.link.port import Link
from sluicemq.contracts.link.retained import (
    MAX_PAGE_BYTES,
    CancelRetainedRead,
    NextRetainedPage,
    ReadRetained,
    RetainedCopy,
    RetainedPage,
    Snapshot,
)
from sluicemq.contracts.publish_record import NO_PROPERTIES, PublishRecord

# Divided among the open reads, so that many subscribers do not crowd out other answers.
_SHARED_BYTES = 2 << 20
_MIN_PAGE_BYTES = 8 << 10
_MAX_FIRST_PAGES = 1_000  # per connection; its further reads begin with an empty page


@dataclass(slots=True, eq=False, weakref_slot=True)
class Holder:
    """The owner of one subscription."""

    connection: Connection | None
    """None once it has ended, even if the client subscribes to the filter again."""


@dataclass(slots=True, eq=False)
class FilterLookup:
    """A filter of a SUBSCRIBE whose retained messages are wanted."""

    position: int
    """Its index in the packet."""
    filter: str
    holder: Holder
    since: int
    """When live delivery began (`LiveOrder.now`)."""
    is_new: bool
    """Whether the client did not have the subscription."""

    def finish(self) -> None:
        """No more copies follow, so the live messages can."""
        if self.holder.connection is not None:
            release_held(self.holder.connection, self.filter, self)


def release_held(connection: Connection, filter: str, lookup: FilterLookup | None = None) -> None:
    """Send the live messages that wait for one lookup of a filter, or for any."""
    if (held := connection.held_messages) is not None:
        held.end(filter, lookup)
        if not held.is_needed:
            connection.held_messages = None


class Paging:
    """What the reads of one edge share."""

    def __init__(self, link: Link, order: LiveOrder[Connection]) -> None:
        self.link = link
        self.order = order
        self.read_ids = count()
        self.open_reads = 0
        self._large: WeakValueDictionary[tuple[str, int, int], OutgoingMessage] = WeakValueDictionary()

    @property
    def page_bytes(self) -> int:
        """The size for the next page."""
        return min(max(_SHARED_BYTES // self.open_reads, _MIN_PAGE_BYTES), MAX_PAGE_BYTES)

    def unpack(self, copy: RetainedCopy) -> tuple[RetainedCopy, OutgoingMessage]:
        """A copy and its message. All subscribers share a large one, and their copies lose their content (I24)."""
        record = PublishRecord(copy.topic, copy.payload, properties=copy.properties or NO_PROPERTIES)
        message = outgoing_message(record, asyncio.get_running_loop().time())
        if message.size < SHARED_BYTES:
            return copy, message
        known = self._large.setdefault((copy.topic, copy.partition, copy.offset), message)
        message = known if known.payload == message.payload else message
        return replace(copy, topic=message.topic, payload=b"", properties=None), message


class Reading:
    """Holds at most two pages."""

    def __init__(
        self,
        paging: Paging,
        query: ReadRetained,
        lookups: Sequence[FilterLookup],
        on_page: Callable[[], None],
        backlog: int,
    ) -> None:
        """Ask for the first page.

        Args:
            paging: The edge's shared state.
            query: The read, without a page size.
            lookups: By the index of the query's filters.
            on_page: Called after each page.
            backlog: How many earlier reads the connection has not consumed.
        """
        self.id = query.read_id
        self.lookups = lookups
        self.new_filters = {lookup.filter for lookup in lookups if lookup.is_new}
        """They began together, so none of them needs a message from before the read."""
        self.snapshot: Snapshot | None = None
        """Set by the first page."""
        self.queued_end = 0
        self.is_refused = False
        """As in `RetainedPage`."""
        self._paging = paging
        self._query = query
        self._on_page = on_page
        self._copies: deque[tuple[tuple[RetainedCopy, OutgoingMessage], object]] = deque()
        self._last_page_length = self._consumed = 0
        self._has_more = self._is_asking = True
        # A restart repeats the current filter in another order, so its received offsets are kept, by partition.
        self._index = 0
        self._received: defaultdict[int, BitMap64] = defaultdict(BitMap64)
        paging.open_reads += 1
        max_bytes = paging.page_bytes if backlog < _MAX_FIRST_PAGES else 0
        paging.link.ask(replace(query, max_bytes=max_bytes, may_be_empty=backlog > 0), self._take)

    @property
    def is_done(self) -> bool:
        """Whether all copies are consumed."""
        return not self._copies and not self._has_more

    def progress(self) -> int | None:
        """The number of consumed copies; None once all are."""
        return None if self.is_done else self._consumed

    def peek(self) -> tuple[RetainedCopy, OutgoingMessage] | None:
        """The next copy and its message, if it has arrived."""
        return self._copies[0][0] if self._copies else None

    def advance(self) -> None:
        """Consume the copy that `peek` returned."""
        self._copies.popleft()
        self._consumed += 1

    def prefetch(self) -> None:
        """Ask for the next page, once the client has begun with the last one."""
        if self._has_more and not self._is_asking and len(self._copies) < max(self._last_page_length, 1):
            self._is_asking = True
            ended = frozenset(
                index for index, lookup in enumerate(self.lookups) if lookup.holder.connection is None
            )
            self._paging.link.ask(NextRetainedPage(self.id, self._paging.page_bytes, ended), self._take)

    def close(self) -> None:
        """Release the read, finished or not. Call it once."""
        self._paging.open_reads -= 1
        self._copies.clear()
        for lookup in self.lookups:
            lookup.finish()
        if self._has_more:
            self._has_more = False
            self._paging.link.send(CancelRetainedRead(self.id))

    def _take(self, page: RetainedPage) -> None:
        if not self._has_more:
            if page.has_more:  # the query was repeated at a new coordinator after `close`
                self._paging.link.send(CancelRetainedRead(self.id))
            return
        if page.is_lost:
            self._restart()
            return
        order = self._paging.order
        order.resize(page.retained_count)
        is_whole = self.snapshot is None and not page.has_more
        copies = page.copies if is_whole else [copy for copy in page.copies if self._record(copy)]
        self._copies.extend(
            (self._paging.unpack(copy), order.pin(self.lookups[copy.index].filter, copy.topic))
            for copy in copies
        )
        self._last_page_length = len(copies)
        self.queued_end = max(self.queued_end, page.queued_end)
        self.is_refused |= page.is_refused
        self.snapshot = page.snapshot
        self._has_more = page.has_more
        self._is_asking = False
        self._on_page()

    def _record(self, copy: RetainedCopy) -> bool:
        """Note a copy as received; False if it already was."""
        if copy.index != self._index:
            self._index = copy.index
            self._received.clear()
        offsets = self._received[copy.partition]
        if copy.offset in offsets:
            return self._query.restart_at is None
        offsets.add(copy.offset)
        return True

    def _restart(self) -> None:
        filters = tuple(wanted for wanted in self._query.filters if wanted.index >= self._index)
        self._query = replace(
            self._query, filters=filters, max_bytes=self._paging.page_bytes, restart_at=self.snapshot
        )
        self._paging.link.ask(self._query, self._take)
