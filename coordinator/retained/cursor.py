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
from sluicemq.contracts.routed_record import includes
from sluicemq.formats.topics import matches

_AT_ONCE = 100  # messages per filter that are looked up when the read opens


class CopyPath(Enum):
    """How a copy reaches its client."""

    PAGED = auto()
    QUEUED = auto()
    """Through a persistent session's log."""
    ORDERED = auto()
    """The same, but behind the live messages: older ones of its topic may be on their way to the session."""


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
        self.is_refused = False
        """As in `RetainedPage`."""
        filters = [wanted for wanted in query.filters if _may_take(wanted, path)]
        self._walks = deque((wanted, _look_ahead(view.find(wanted.filter))) for wanted in filters)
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
        if self._view.withholds(retained):
            return False
        if wanted.no_local and retained.client_id == query.client_id:
            return False  # [MQTT-3.8.3-3]
        if self._skips_replaced and not self._view.is_current(
            retained.topic, retained.partition, retained.offset
        ):
            return False
        if self._path_of(wanted, retained) is not self._path:
            return False
        if not _includes(self._snapshot, retained.log_partition, retained.log_offset):
            return False
        if query.is_repeat and self._path is not CopyPath.PAGED and wanted.qos == retained.qos == 2:
            self.is_refused = True
            return False
        return True

    def _path_of(self, wanted: RetainedFilter, retained: Retained) -> CopyPath:
        if not (self._query.is_persistent and wanted.qos and retained.qos):
            return CopyPath.PAGED
        if wanted.received_by is None or not includes(
            self._query.floors, retained.partition, retained.offset
        ):
            return CopyPath.ORDERED
        is_received = any(matches(earlier_filter, retained.topic) for earlier_filter in wanted.received_by)
        return CopyPath.ORDERED if is_received else CopyPath.QUEUED


def _may_take(wanted: RetainedFilter, path: CopyPath) -> bool:
    """Whether any copy for a filter can take a path."""
    if path is CopyPath.PAGED:
        return True
    return bool(wanted.qos) and (path is CopyPath.ORDERED or wanted.received_by is not None)


def _look_ahead(walk: Iterator[Retained | None]) -> Iterator[Retained | None]:
    return chain(list(islice(takewhile(bool, walk), _AT_ONCE)), walk)


def _includes(ends: Sequence[int], partition: int, offset: int) -> bool:
    return partition < len(ends) and offset < ends[partition]


def copy_bytes(record: Retained) -> int:
    """About the size of a message's copy in a Kafka record."""
    headers = () if record.properties is NO_PROPERTIES else property_headers(record.properties)
    return record_bytes(record.topic.encode(), record.payload, headers)
