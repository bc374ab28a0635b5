"""Finds the copies of one read in the view, a few at a time."""

from collections import deque
from collections.abc import Container, Iterator, Sequence
from enum import Enum, auto
from itertools import chain, islice, takewhile

from sluicemq.contracts.link.retained import ReadRetained, RetainedFilter, Snapshot
from sluicemq.contracts.ordering import TopicPartitioner
from sluicemq.contracts.publish_record import NO_PROPERTIES, property_headers
from sluicemq.contracts.record_sizes import record_bytes
from sluicemq.contracts.retained_view import Retained, RetainedView
from sluicemq.formats.topics import matches

_AT_ONCE = 100  # messages per filter that are looked up when the read opens


class CopyPath(Enum):
    """How a copy reaches its client."""

    PAGED = auto()
    QUEUED = auto()
    """Through a persistent session's log."""
    ORDERED = auto()
    """The same, but behind the live messages: the session already receives its topic."""


class RetainedCursor:
    """Walks the matches of each filter in turn.

    A filter's first matches are those of the snapshot. A later one is left out if it is replaced or deleted before
    its turn, because its successor is delivered live.
    """

    def __init__(
        self,
        view: RetainedView,
        partitioner: TopicPartitioner,
        query: ReadRetained,
        snapshot: Snapshot,
        path: CopyPath,
    ) -> None:
        """Select the copies that take one path."""
        self._partitioner = partitioner
        self._view = view
        self._query = query
        self._snapshot = snapshot
        self._path = path
        self._skips_replaced = False
        filters = [wanted for wanted in query.filters if path is CopyPath.PAGED or path in _log_paths(wanted)]
        self._walks = deque(
            (wanted, _look_ahead(view.find(wanted.topic or wanted.filter))) for wanted in filters
        )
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

    def moved_to(self, retained: Retained) -> int | None:
        """The present partition of a message's topic, if adding partitions has changed it."""
        if self._partitioner.partitions == 1:
            return None
        partition = self._partitioner.partition(retained.topic.encode())
        return None if partition == retained.partition else partition

    def advance(self) -> None:
        """Consume the copy that `peek` returned."""
        self._head = None

    def skip(self, indexes: Container[int]) -> None:
        """Leave out the rest of some filters."""
        self._walks = deque(walk for walk in self._walks if walk[0].index not in indexes)
        if self._head is not None and self._head[0].index in indexes:
            self._head = None

    def skip_replaced(self) -> None:
        """From now on, leave out even a first match that has been replaced or deleted."""
        self._skips_replaced = True
        if self._head is not None and not self._selects(*self._head):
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
        if self._view.withholds(retained):
            return False
        if wanted.no_local and retained.client_id == query.client_id:
            return False  # [MQTT-3.8.3-3]
        if self._skips_replaced:
            current = self._view.get(retained.topic)
            if current is None or (current.partition, current.offset) != (
                retained.partition,
                retained.offset,
            ):
                return False
        return self._path_of(wanted, retained) is self._path and _includes(self._snapshot, *position)

    def _path_of(self, wanted: RetainedFilter, retained: Retained) -> CopyPath:
        if not (self._query.is_persistent and wanted.qos and retained.qos):
            return CopyPath.PAGED
        if wanted.received_by and any(
            matches(earlier_filter, retained.topic) for earlier_filter in wanted.received_by
        ):
            return CopyPath.ORDERED
        return _log_paths(wanted)[0]


def _log_paths(wanted: RetainedFilter) -> tuple[CopyPath, ...]:
    """Those that a filter's copies can take into a log. The first is for topics that no other filter matches."""
    if not wanted.qos:
        return ()
    if wanted.created_at is None or wanted.received_by is None:
        return (CopyPath.ORDERED,)
    return (CopyPath.QUEUED, CopyPath.ORDERED) if wanted.received_by else (CopyPath.QUEUED,)


def _look_ahead(walk: Iterator[Retained | None]) -> Iterator[Retained | None]:
    return chain(list(islice(takewhile(bool, walk), _AT_ONCE)), walk)


def _includes(ends: Sequence[int], partition: int, offset: int) -> bool:
    return partition < len(ends) and offset < ends[partition]


def copy_bytes(record: Retained) -> int:
    """About the size of a message's copy in a Kafka record."""
    headers = () if record.properties is NO_PROPERTIES else property_headers(record.properties)
    return record_bytes(record.topic.encode(), record.payload, headers)
