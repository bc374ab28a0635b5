"""The unacknowledged messages under one key of the persisted log: the store's, and then the rest of the log."""

from __future__ import annotations

import logging
import threading
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from contracts import persisted_record
from contracts.partitioner import partition_of
from contracts.persisted_log import PendingBacklog, has_offset, is_shared, unfinished_in
from contracts.persisted_record import Event, EventKind, Message, encode_key
from coordinator.forwarding.ranges import OffsetRangeReader
from sluicemq.formats.errors import RecordError
from stores.port import ClientBacklog, Store

log = logging.getLogger(__name__)


def fold_backlog(
    key: str, stored: ClientBacklog, later: Iterable[Message | Event]
) -> PendingBacklog[Message]:
    """Apply the records after the store's position to a stored backlog."""
    records = []
    for one in stored.messages:
        try:
            records.append(persisted_record.decode(one.offset, encode_key(key), one.value, one.headers))
        except (RecordError, ValueError, TypeError, AttributeError) as error:  # also damaged header JSON
            log.warning("Skipping stored message %s: %s", one.offset, error)
    backlog: PendingBacklog[Message] = PendingBacklog(received=stored.received)
    for record in (*records, *later):
        if isinstance(record, Message):
            backlog.add(record.offset, record)
        elif record.kind is EventKind.TRIMMED:
            [below] = record.offsets
            backlog.acked([at for at, one in backlog.pending.items() if at < below and not is_shared(one)])
        else:
            backlog.apply(record)
    return backlog


class Queue(NamedTuple):
    """What is queued under a key."""

    messages: list[Message]
    """In offset order."""
    trimmed: range
    """Where the log can have further shared messages of a member, which the store's limit has trimmed."""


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
        partition = self._partition(key)
        with self._lock:
            end = self._ranges.end(partition)
            stored = self._store.backlog(partition, key)
            later = self._ranges.read(partition, {key: stored.position}, end)[key].records
        trimmed = range(0) if any(map(_is_cleared, later)) else stored.trimmed
        return Queue(list(fold_backlog(key, stored, later).pending.values()), trimmed)

    def unfinished(self, key: str, trimmed: range, *, has_ended: bool = False) -> Sequence[int]:
        """The offsets of the shared messages in a `Queue.trimmed`; raises `KafkaException`.

        With `has_ended`, they include those that the end of the session has cleared.
        """
        records = self.since(key, trimmed.start) if trimmed else ()
        return unfinished_in(
            (one for one in records if not (has_ended and _is_cleared(one))), trimmed, is_shared
        )

    def since(self, key: str, start: int) -> Iterator[Message | Event]:
        """The log's records from an offset on, with duplicates; raises `KafkaException`."""
        return self._ranges.follow(self._partition(key), key, start)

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

    def _partition(self, key: str) -> int:
        return partition_of(encode_key(key), self._partitions)


def _is_cleared(record: Message | Event) -> bool:
    return isinstance(record, Event) and record.kind is EventKind.CLEARED
