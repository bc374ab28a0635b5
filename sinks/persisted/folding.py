"""Folds the Kafka partitions of a batch into the store; runs in Spark's Python workers, or the driver.

Records arrive in offset order and are folded from the stored position, so retries are idempotent. Each partition is
one transaction, unless the result is large: then it is written in chunks, each consistent with its own position.
"""

import functools
import itertools
import logging
import operator
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field

import numpy as np
import pyarrow as pa  # type: ignore[import-untyped]

from sinks.outcomes import Counters, Outcome, WriteFailure, encode_outcome
from sinks.partition_rows import is_behind, runs
from sinks.persisted.cancelling import cancel_acknowledged
from sinks.persisted.columns import separators
from sinks.persisted.look_ahead import LookAhead
from sinks.persisted.store import StoreSettings
from sluicemq.contracts.persisted_log import ClientChanges, PartitionFold
from sluicemq.contracts.persisted_record import MESSAGE_BYTES, Message
from sluicemq.contracts.routed_record import Route
from sluicemq.contracts.sharing import Sharing
from sluicemq.stores import StalePositionError, Store, StoreFullError, StoreUnavailableError

_log = logging.getLogger(__name__)

STEP_RECORDS = 10_000
"""Records folded at a time, or fewer if Spark's Arrow batch ends, as it does after 4 MiB. A step also ends when its
lists name half as many clients, because a client's entry is much larger than its part of the record. Avoid short steps:
a message is decoded if its acknowledgement is in a later one."""
CHUNK_BYTES = 4 << 20
"""A transaction is written after the step that reaches this. Bounds worker memory and how long the store is blocked."""
CHUNK_CHANGES = 5_000
"""The same for its messages and acknowledgements."""
AWAITED_MESSAGES = 500
"""Storing and deleting fewer messages of lists costs less than reading the log a second time."""


@dataclass(frozen=True)
class FoldTask:
    """The parameters sent to the workers with each batch."""

    store: StoreSettings
    known: dict[int, int | None]
    """The driver's last known position of each partition."""
    finished: Mapping[int, Mapping[str, ClientChanges]] = field(default_factory=dict)
    """See `ReadAhead.finished`; empty unless the store is full."""
    sharing: Sharing = field(default_factory=Sharing)
    recent_from: Mapping[int, int | None] = field(default_factory=dict)
    """By partition, the offset from which a broadcast is `TOO_EARLY` to store. Without an entry, none is."""
    log_starts: Mapping[int, int] = field(default_factory=dict)
    """By partition, the first offset that retention has left."""


def fold_partitions(batches: Iterator[pa.RecordBatch], task: FoldTask) -> Iterator[pa.RecordBatch]:
    """Fold each Kafka partition of a Spark task in turn; yields one outcome row per partition."""
    found = itertools.chain.from_iterable(map(runs, batches))
    for partition, run in itertools.groupby(found, key=operator.itemgetter(0)):
        yield encode_outcome(_fold(partition, (rows for _, rows in run), task))
    # groupby has consumed all input, even after a failed fold. Spark cannot reuse a worker with unread input.


def _fold(partition: int, batches: Iterator[pa.RecordBatch], task: FoldTask) -> Outcome:
    """Fold one Kafka partition.

    Store errors are returned, not raised: on an exception, Spark would retry immediately or fail the job.
    """
    known = task.known.get(partition)
    counters = Counters()
    folding: _Folding | None = None
    trouble = None
    reason = None
    try:
        folding = _Folding(_opened(task.store), partition, counters, task)
        if is_behind(folding.next_offset, known):
            trouble = WriteFailure.POSITION_LOST
            reason = (
                f"the stored offset of partition {partition} moved back from {known} to {folding.next_offset}"
            )
        elif not folding.run(batches):
            trouble = WriteFailure.TOO_EARLY
    except StoreFullError as error:
        trouble = WriteFailure.STORE_FULL
        reason = str(error)
    except StoreUnavailableError as error:
        trouble = WriteFailure.STORE_UNAVAILABLE
        reason = str(error)
    except StalePositionError as error:
        trouble = WriteFailure.STALE
        reason = str(error)
    drops = tuple(folding.drops.take()) if folding else ()
    return Outcome(partition, folding.next_offset if folding else known, counters, trouble, reason, drops)


@functools.lru_cache(maxsize=1)
def _opened(settings: StoreSettings) -> Store:
    """Cache the store: Spark reuses workers, and connecting costs more than a batch."""
    return settings.open()


class _Folding:
    """Folds one partition and writes it in chunks."""

    def __init__(self, store: Store, partition: int, counters: Counters, task: FoldTask) -> None:
        """Load the stored position."""
        self._store = store
        self.drops = store.drops
        self._partition = partition
        self._counters = counters
        self._unwritten = Counters()
        self._finished = task.finished.get(partition, {})
        self._smallest_body = task.sharing.smallest_body
        self._log_start = task.log_starts.get(partition, 0)
        self._recent_from = task.recent_from.get(partition, sys.maxsize) or 0
        with self._counting_operations():
            position = store.partition_position(partition)
        self.next_offset = position.next_offset if position else None
        """The stored position."""
        self._fold = PartitionFold(position)

    def run(self, batches: Iterator[pa.RecordBatch]) -> bool:
        """Fold rows, writing a chunk whenever it is full. False if it has stopped before a broadcast."""
        ahead = LookAhead(_steps(batches, self._fold.next_offset))
        for rows in ahead:
            self._step(rows, ahead)
            if self._is_full():
                ahead.omit_acknowledged(self._fold)
                if self._is_full() and not self._write():
                    return False
        is_written = self._write()
        try:
            self._store.sweep(self._partition)
        except StoreUnavailableError as error:  # Failing would repeat the batch, and this sweep with it.
            _log.warning("Cannot delete unused bodies now; a later batch will: %s", error)
        return is_written

    def _step(self, rows: pa.RecordBatch, ahead: LookAhead) -> None:
        fold = self._fold
        counters = self._unwritten
        remainder = cancel_acknowledged(rows, fold)
        counters.records += len(rows)
        counters.messages += remainder.cancelled
        fold.repeated += len(remainder.duplicates)
        fold.duplicates.add(remainder.duplicates)
        for record in remainder.records:
            if record is None:
                counters.unreadable += 1
            elif isinstance(record, Route):
                fold.repeats.passed(record.partition, record.offset)
            elif isinstance(record[0], Message):
                fold.take_all(record)
                counters.messages += len(record)
                for listed in record if self._finished else ():
                    self._omit_if_finished(listed.client_id, listed.offset)
            else:
                fold.take_all(ahead.without_omitted(record))
        fold.skip_to(rows.column("offset")[-1].as_py() + 1)

    def _added(self) -> Iterator[Message]:
        return (message for changes in self._fold.clients.values() for message in changes.added.values())

    def _is_full(self) -> bool:
        """Only pending changes count, so a long run of acknowledged messages is one chunk."""
        pending = self._fold.clients = {name: client for name, client in self._fold.clients.items() if client}
        if (
            sum(
                len(message.added) + len(message.deleted) + len(message.received)
                for message in pending.values()
            )
            >= CHUNK_CHANGES
        ):
            return True
        size = 0
        lists = set()
        for message in self._added():
            own = message.memory_bytes - MESSAGE_BYTES
            # The rest is shared.
            size += min(own, 2 * self._smallest_body) if message.offset in lists else own
            lists.add(message.offset)
        return size >= CHUNK_BYTES

    def _write(self) -> bool:
        """Write the pending changes, if any. False if it is too early for them."""
        fold = self._fold
        if fold.next_offset == (self.next_offset or 0):
            return True
        if (
            sum(message.is_listed and message.offset >= self._recent_from for message in self._added())
            >= AWAITED_MESSAGES
        ):
            return False
        self._counters.add(self._unwritten)
        self._unwritten = Counters()
        batch = fold.batch(self._smallest_body, self._log_start)
        counters = self._counters
        lost_before = self._store.lost
        with self._counting_operations():
            counters.dropped += self._store.write(self._partition, batch)
        self.next_offset = batch.position.next_offset
        lost = self._store.lost - lost_before
        counters.expired += lost["message_expiry"]
        counters.discarded += lost["session_ended"]
        counters.past_ttl += lost["ttl"]
        counters.repeats += fold.repeated
        for client_id, changes in batch.clients.items():
            if changes.discarded:
                self.drops.add(client_id, "session_ended", len(changes.discarded))
            counters.stored += len(changes.added)
            counters.discarded += len(changes.discarded)
            counters.deleted += len(changes.deleted) + len(changes.received)
        self._fold = PartitionFold(batch.position, fold.repeats)
        return True

    def _omit_if_finished(self, client_id: str, offset: int) -> None:
        """Called after the fold has taken a message, because deduplication must see every one."""
        later = self._finished.get(client_id)
        changes = self._fold.clients.get(client_id)
        if later and changes and (offset in later.deleted or offset < (later.cleared or 0)):
            changes.added.pop(offset, None)

    @contextmanager
    def _counting_operations(self) -> Iterator[None]:
        before = self._store.operations
        try:
            yield
        finally:
            self._counters.operations += self._store.operations - before


def _steps(batches: Iterator[pa.RecordBatch], start: int) -> Iterator[pa.RecordBatch]:
    """The rows from an offset on, in parts of `STEP_RECORDS`."""
    for batch in batches:
        rows = batch.slice(int(batch.column("offset").to_numpy().searchsorted(start)))
        steps = np.arange(len(rows)) // STEP_RECORDS + np.cumsum(2 * separators(rows)) // STEP_RECORDS
        _, begins, lengths = np.unique(steps, return_index=True, return_counts=True)
        yield from map(rows.slice, begins, lengths, strict=True)
