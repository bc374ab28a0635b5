"""Finds the copies of one read in the view, a few at a time."""

from __future__ import annotations

from collections import deque
from collections.abc import Container, Iterator, Sequence
from itertools import chain, islice, takewhile

from contracts.link.retained import ReadRetained, RetainedFilter, Snapshot
from contracts.publish_record import NO_PROPERTIES, property_headers
from contracts.record_sizes import record_bytes
from contracts.retained_view import Retained, RetainedView

_AT_ONCE = 100  # messages per filter that are looked up when the read opens


class RetainedCursor:
    """Walks the matches of each filter in turn.

    A filter's first matches are those of the snapshot. A later one is left out if it is replaced or deleted before
    its turn, because its successor is delivered live.
    """

    def __init__(self, view: RetainedView, query: ReadRetained, snapshot: Snapshot, *, queued: bool) -> None:
        """`queued` selects the copies for a persistent session's log, instead of those for pages."""
        self._query, self._snapshot, self._queued = query, snapshot, queued
        filters = [one for one in query.filters if not queued or (query.is_persistent and one.qos)]
        self._walks = deque((one, _look_ahead(view.find(one.topic or one.filter))) for one in filters)
        self._head: tuple[RetainedFilter, Retained] | None = None

    @property
    def is_done(self) -> bool:
        """Whether `peek` has reached the end."""
        return not self._walks

    def peek(self) -> tuple[RetainedFilter, Retained] | None:
        """The next copy. None at the end, and now and then so that the caller yields to the event loop."""
        while self._head is None and self._walks:
            wanted, walk = self._walks[0]
            for retained in walk:
                if retained is None:
                    return None
                if self._selects(wanted, retained):
                    self._head = wanted, retained
                    break
            else:
                self._walks.popleft()
        return self._head

    def advance(self) -> None:
        """Consume the copy that `peek` returned."""
        self._head = None

    def skip(self, indexes: Container[int]) -> None:
        """Leave out the rest of some filters."""
        self._walks = deque(walk for walk in self._walks if walk[0].index not in indexes)
        if self._head is not None and self._head[0].index in indexes:
            self._head = None

    def close(self) -> None:
        """Leave out everything that remains."""
        self._walks.clear()
        self._head = None

    def _selects(self, wanted: RetainedFilter, retained: Retained) -> bool:
        query = self._query
        position = retained.log_partition, retained.log_offset
        if query.missed_since is not None and (
            _includes(query.missed_since, *position)
            or wanted.created_at is None
            or _includes(retained.subscriptions_read, *wanted.created_at)
        ):
            return False
        if wanted.no_local and retained.client_id == query.client_id:
            return False  # [MQTT-3.8.3-3]
        is_queued = bool(query.is_persistent and wanted.qos and retained.qos)
        return is_queued == self._queued and _includes(self._snapshot, *position)


def _look_ahead(walk: Iterator[Retained | None]) -> Iterator[Retained | None]:
    return chain(list(islice(takewhile(bool, walk), _AT_ONCE)), walk)


def _includes(ends: Sequence[int], partition: int, offset: int) -> bool:
    return partition < len(ends) and offset < ends[partition]


def copy_bytes(record: Retained) -> int:
    """About the size of a message's copy in a Kafka record."""
    headers = () if record.properties is NO_PROPERTIES else property_headers(record.properties)
    return record_bytes(record.topic.encode(), record.payload, headers)
