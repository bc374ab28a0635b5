"""The unacknowledged messages under one key of the persisted log: the store's, and then the rest of the log."""

from __future__ import annotations

import logging
import threading
from collections.abc import Collection, Iterable, Iterator

from contracts import persisted_record
from contracts.partitioner import partition_of
from contracts.persisted_log import PendingBacklog
from contracts.persisted_record import Event, Message, encode_key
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
        else:
            backlog.apply(record)
    return backlog


class Backlogs:
    """Blocking reads, for a share group's parked messages and for those that a member returns."""

    def __init__(self, store: Store, ranges: OffsetRangeReader, partitions: int) -> None:
        self._store, self._ranges, self._partitions = store, ranges, partitions
        self._lock = threading.Lock()

    def read(self, key: str) -> list[Message]:
        """The queued messages in offset order. Waits for the transactions that are open now.

        Raises:
            KafkaException: Kafka does not answer, or the read was cancelled.
            StoreUnavailableError: The store does not answer.
        """
        partition = partition_of(encode_key(key), self._partitions)
        with self._lock:
            end = self._ranges.end(partition)
            stored = self._store.backlog(partition, key)
            later = self._ranges.read(partition, {key: stored.position}, end)[key].records
        return list(fold_backlog(key, stored, later).pending.values())

    def since(self, key: str, start: int) -> Iterator[Message | Event]:
        """The log's records from an offset on, with duplicates; raises `KafkaException`."""
        partition = partition_of(encode_key(key), self._partitions)
        end = self._ranges.end(partition)
        while start < end:
            found, start = self._ranges.scan(partition, [key], range(max(start, 0), end), end - start)
            yield from found.get(key, ())

    def logged(self, key: str, offsets: Collection[int]) -> dict[int, Message]:
        """The messages that the log still has at these offsets, queued or not; raises `KafkaException`."""
        found, last = {}, max(offsets, default=0)
        for record in self.since(key, min(offsets)) if offsets else ():
            if isinstance(record, Message) and record.offset in offsets:
                found[record.offset] = record
            if record.offset >= last:
                break
        return found

    def cancel(self) -> None:
        """Make the current read and all later ones fail."""
        self._ranges.cancel()

    def close(self) -> None:
        """Disconnect. No read may be in progress."""
        self._ranges.stop()
