"""The unacknowledged messages under one key of the persisted log: the store's, and then the rest of the log."""

from array import array
from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import groupby
from typing import NamedTuple

from pyroaring import BitMap64

from coordinator.forwarding import searches
from coordinator.forwarding.backlog import Backlog, Room, decode_stored
from coordinator.forwarding.ranges import OffsetRangeReader
from coordinator.forwarding.searches import RunningSearch
from sluicemq.contracts.duplicates import UnflaggedDuplicates
from sluicemq.contracts.overflow import Overflow
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_log import Position, has_offset, is_shared
from sluicemq.contracts.persisted_record import Event, EventKind, Message, encode_key
from sluicemq.kafka_io import Kafka, KafkaError, KafkaException
from sluicemq.stores.port import PAGE_BYTES, ClientBacklog, Store

_OFFSET_BYTES = 24  # in the three lists of a queue
_PER_READ = 32  # keys in one request, during which Redis serves nobody else


class Queue(NamedTuple):
    """What is queued under a key."""

    messages: list[Message]
    """The first page, in offset order."""
    offsets: Sequence[int]
    """Of all messages, ascending."""
    shared: Sequence[int]
    """In a member's queue, those of them that come from a share group."""
    overflow: Overflow | None = None
    """What the store has trimmed. The log may still have it."""


class Backlogs:
    """Blocking reads, for a share group's parked messages and for those that a member returns.

    Any thread may call it. Its methods raise `KafkaException` if Kafka does not answer or the read was cancelled, and
    `StoreUnavailableError` if the store does not answer.
    """

    def __init__(self, store: Store, ranges: OffsetRangeReader, partitions: int) -> None:
        self._store = store
        self._ranges = ranges
        self._partitions = partitions

    def read_some(self, keys: Sequence[str]) -> dict[str, Queue]:
        """The queues of the first key, and of as many others as share its pass over the log and fit into a page.

        It waits for the transactions that are open now.
        """
        partition = self._partition(keys[0])
        waiting = [key for key in keys if self._partition(key) == partition]
        end = self._ranges.end(partition)
        stored: dict[str, ClientBacklog] = {}
        size = 0
        while len(stored) < len(waiting) and size < PAGE_BYTES:
            found = self._store.backlogs(
                partition, waiting[len(stored) : len(stored) + _PER_READ], PAGE_BYTES
            )
            stored |= found
            size += sum(map(_size_of, found.values()))
        room = Room(PAGE_BYTES)
        backlogs = {key: Backlog(key, backlog, room) for key, backlog in stored.items()}
        complete_from_log(self._store, self._ranges, partition, backlogs, end)
        return {key: _queue(backlog, stored[key].overflow) for key, backlog in backlogs.items()}

    def messages(self, key: str, offsets: Sequence[int]) -> Iterator[Message]:
        """The messages at ascending offsets, page by page: from the store, or else the log."""
        return stored_or_logged(self._store, self._partition(key), key, offsets, partial(self.logged, key))

    def logged(self, key: str, offsets: Sequence[int]) -> Iterator[Message]:
        """The messages that the log still has at ascending offsets, queued or not."""
        records = (
            self._ranges.follow(self._partition(key), key, offsets[0], offsets[-1] + 1) if offsets else ()
        )
        return (
            record for record in records if isinstance(record, Message) and has_offset(offsets, record.offset)
        )

    def trimmed_shares(self, key: str, overflow: Overflow) -> Sequence[int]:
        """The offsets of the unfinished shared messages in a member's overflow."""
        return self._search(key, partial(searches.unfinished, key, overflow.shared, is_wanted=is_shared))

    def cleared_shares(self, key: str, offsets: range) -> Sequence[int]:
        """Those of the unfinished shared messages that the end of a member's session has cleared."""
        return self._search(key, partial(searches.cleared, key, offsets))

    def search_unsettled(self, key: str, overflow: Overflow) -> RunningSearch[BitMap64]:
        """Begin to search for those of an overflow's messages that have not been given up."""
        return RunningSearch(searches.unsettled(key, overflow, self._ranges.end(self._partition(key))))

    def advance(self, search: RunningSearch[BitMap64]) -> None:
        """Read the next slice of the log for a search that is not done."""
        self._ranges.advance(self._partition(search.scan.key), [search], search.scan.offsets.start)

    def cancel(self) -> None:
        """Make the current read and all later ones fail."""
        self._ranges.cancel()

    def close(self) -> None:
        """Disconnect. No read may be in progress."""
        self._ranges.stop()

    def _search(self, key: str, up_to: Callable[[int], searches.Search[BitMap64]]) -> Sequence[int]:
        search = RunningSearch(up_to(self._ranges.end(self._partition(key))))
        while not search.is_done:
            self.advance(search)
        return array("q", search.result)

    def _partition(self, key: str) -> int:
        return partition_of(encode_key(key), self._partitions)


def complete_from_log(
    store: Store, ranges: OffsetRangeReader, partition: int, backlogs: Mapping[str, Backlog], end: int
) -> None:
    """Add the log's records up to `end` to what was read from the store.

    A sink that is far behind can catch up meanwhile, and retention then deletes records that have not been read yet.
    The result would lack messages or their acknowledgements, so this raises `KafkaException` for a new attempt.
    """
    ranges.complete(partition, backlogs, end)
    begin = min((backlog.begin for backlog in backlogs.values()), default=end)
    if begin >= end or ranges.start(partition) <= begin:
        return
    stored = store.partition_position(partition)
    if stored is not None and stored.next_offset > begin:
        text = f"Retention has deleted records of partition {partition} while they were being read"
        raise KafkaException(KafkaError(KafkaError.OFFSET_OUT_OF_RANGE, text))


def owed_messages(
    kafka: Kafka, topic: str, partition: int, key: str, overflow: Overflow, position: Position
) -> Iterator[Message]:
    """For a backup: an overflow's owed messages that are unfinished as of a position, cleared or not."""
    ranges = OffsetRangeReader(kafka, topic)
    search = RunningSearch(searches.owed(key, overflow, position.next_offset))
    if not search.is_done:
        take = search.scan.take
        search.scan = search.scan._replace(take=lambda record: not _is_clearing(record) and take(record))
    while not search.is_done:
        ranges.advance(partition, [search], search.scan.offsets.start)
    if owed := search.result - UnflaggedDuplicates(position.duplicates).of(key):
        records = ranges.follow(partition, key, owed.min(), owed.max() + 1)
        yield from (record for record in records if isinstance(record, Message) and record.offset in owed)


def _is_clearing(record: Message | Event) -> bool:
    return isinstance(record, Event) and record.kind is EventKind.CLEARED


def _size_of(backlog: ClientBacklog) -> int:
    return sum(message.size for message in backlog.messages) + _OFFSET_BYTES * len(backlog.unread)


def _queue(backlog: Backlog, overflow: Overflow | None) -> Queue:
    offsets = array("q", backlog.offsets)
    shared = array("q", backlog.shared)
    return Queue(backlog.first_messages(), offsets, shared, None if backlog.is_cleared else overflow)


def stored_or_logged(
    store: Store,
    partition: int,
    key: str,
    offsets: Sequence[int],
    logged: Callable[[Sequence[int]], Iterable[Message]],
) -> Iterator[Message]:
    """The messages at ascending offsets, page by page. `logged` reads those that the store lacks."""
    done = 0
    while done < len(offsets) and (page := store.page(partition, key, offsets[done], PAGE_BYTES)):
        end = bisect_right(offsets, page[-1].offset, done)
        found = {message.offset: message for message in decode_stored(key, page)}
        for is_stored, run in groupby(offsets[done:end], found.__contains__):
            some = list(run)
            yield from map(found.__getitem__, some) if is_stored else logged(some)
        done = end
    if done < len(offsets):
        yield from logged(offsets[done:])
