"""The unacknowledged messages under one key of the persisted log: the store's, and then the rest of the log."""

from __future__ import annotations

import threading
from array import array
from bisect import bisect_right
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import groupby
from typing import NamedTuple

from contracts.partitioner import partition_of
from contracts.persisted_log import has_offset, is_shared, unfinished_in
from contracts.persisted_record import Event, EventKind, Message, encode_key
from coordinator.forwarding.backlog import Backlog, Room, decode_stored
from coordinator.forwarding.ranges import OffsetRangeReader
from stores.port import PAGE_BYTES, ClientBacklog, Store


class Queue(NamedTuple):
    """What is queued under a key."""

    messages: list[Message]
    """The first page, in offset order."""
    trimmed: range
    """Where the log can have further shared messages of a member, which the store's limit has trimmed."""
    unread: Sequence[int] = ()
    """The ascending offsets of the messages after that page."""
    unread_shared: Sequence[int] = ()
    """In a member's queue, those of them that come from a share group."""


class Backlogs:
    """Blocking reads, for a share group's parked messages and for those that a member returns."""

    def __init__(self, store: Store, ranges: OffsetRangeReader, partitions: int) -> None:
        self._store, self._ranges, self._partitions = store, ranges, partitions
        self._lock = threading.Lock()

    def read(self, key: str) -> Queue:
        """The queued messages. Waits for the transactions that are open now.

        Raises:
            KafkaException: Kafka does not answer, or the read was cancelled.
            StoreUnavailableError: The store does not answer.
        """
        return dict(self.read_all([key]))[key]

    def read_all(self, keys: Iterable[str]) -> Iterator[tuple[str, Queue]]:
        """The same for many keys, in any order. They share a pass over the log until a page of the store is read."""
        for partition, own in self._by_partition(keys).items():
            while own:
                yield from self._read_some(partition, own)

    def messages(self, key: str, offsets: Sequence[int]) -> Iterator[Message]:
        """The messages at ascending offsets, page by page: from the store, or else the log. Raises as `read`."""
        return stored_or_logged(self._store, self._partition(key), key, offsets, partial(self.logged, key))

    def unfinished(self, key: str, trimmed: range, *, has_ended: bool = False) -> Sequence[int]:
        """The offsets of the shared messages in a `Queue.trimmed`; raises `KafkaException`.

        With `has_ended`, they include those that the end of the session has cleared.
        """
        records = self.since_all({key: trimmed.start}) if trimmed else ()
        return unfinished_in(
            (one for one in records if not (has_ended and _is_cleared(one))), trimmed, is_shared
        )

    def since_all(self, starts: Mapping[str, int]) -> Iterator[Message | Event]:
        """These keys' records, with duplicates, from the lowest start in each partition; raises `KafkaException`."""
        for partition, own in self._by_partition(starts).items():
            yield from self._ranges.follow_all(partition, own, min(starts[key] for key in own))

    def logged(self, key: str, offsets: Sequence[int]) -> Iterator[Message]:
        """The messages that the log still has at ascending offsets, queued or not; raises `KafkaException`."""
        records = (
            self._ranges.follow(self._partition(key), key, offsets[0], offsets[-1] + 1) if offsets else ()
        )
        return (one for one in records if isinstance(one, Message) and has_offset(offsets, one.offset))

    def cancel(self) -> None:
        """Make the current read and all later ones fail."""
        self._ranges.cancel()

    def close(self) -> None:
        """Disconnect. No read may be in progress."""
        self._ranges.stop()

    def _read_some(self, partition: int, keys: deque[str]) -> list[tuple[str, Queue]]:
        """Remove the first keys, and read their queues."""
        stored: dict[str, ClientBacklog] = {}
        size, room = 0, Room(PAGE_BYTES)
        with self._lock:
            end = self._ranges.end(partition)
            while keys and size < PAGE_BYTES:
                key = keys.popleft()
                stored[key] = self._store.backlog(partition, key, PAGE_BYTES)
                size += sum(one.size for one in stored[key].messages)
            backlogs = {key: Backlog(key, one, room) for key, one in stored.items()}
            self._ranges.complete(partition, backlogs, end)
        return [(key, _queue(backlog, stored[key].trimmed)) for key, backlog in backlogs.items()]

    def _by_partition(self, keys: Iterable[str]) -> dict[int, deque[str]]:
        found: defaultdict[int, deque[str]] = defaultdict(deque)
        for key in keys:
            found[self._partition(key)].append(key)
        return found

    def _partition(self, key: str) -> int:
        return partition_of(encode_key(key), self._partitions)


def _queue(backlog: Backlog, trimmed: range) -> Queue:
    messages = backlog.first_messages()
    unread = array("q", backlog.offsets)[len(messages) :]
    shared = array("q", (at for at in unread if at in backlog.shared))
    return Queue(messages, range(0) if backlog.is_cleared else trimmed, unread, shared)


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
        found = {one.offset: one for one in decode_stored(key, page)}
        for is_stored, run in groupby(offsets[done:end], found.__contains__):
            some = list(run)
            yield from map(found.__getitem__, some) if is_stored else logged(some)
        done = end
    if done < len(offsets):
        yield from logged(offsets[done:])


def _is_cleared(record: Message | Event) -> bool:
    return isinstance(record, Event) and record.kind is EventKind.CLEARED
