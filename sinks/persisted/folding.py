"""Folds the Kafka partitions of a batch into the store; runs in Spark's Python workers, or the driver.

Records arrive in offset order and are folded from the stored position, so retries are idempotent. Each partition is
one transaction, unless the result is large: then it is written in chunks, each consistent with its own position.
"""

from __future__ import annotations

import functools
import itertools
import operator
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field

import pyarrow as pa  # type: ignore[import-untyped]

from contracts.persisted_log import ClientChanges, PartitionFold
from contracts.persisted_record import Message
from sinks.outcomes import Counters, Outcome, WriteFailure, encode_outcome
from sinks.partition_rows import is_behind, runs
from sinks.persisted.cancelling import cancel_acknowledged
from sinks.persisted.records import Skipped
from sinks.persisted.store import StoreSettings
from stores import StalePositionError, Store, StoreFullError, StoreUnavailableError

STEP_RECORDS = 10_000
"""Records folded at a time, or fewer if Spark's Arrow batch ends, as it does after 4 MiB."""
CHUNK_BYTES = 4 << 20
"""A transaction is written after the step that reaches this. Bounds worker memory and how long the store is blocked."""
CHUNK_CHANGES = 5_000
"""The same for its messages and acknowledgements."""


@dataclass(frozen=True)
class FoldTask:
    """The parameters sent to the workers with each batch."""

    store: StoreSettings
    known: dict[int, int | None]
    """The driver's last known position of each partition."""
    finished: Mapping[int, Mapping[str, ClientChanges]] = field(default_factory=dict)
    """See `ReadAhead.finished`; empty unless the store is full."""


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
    known, counters = task.known.get(partition), Counters()
    folding: _Folding | None = None
    trouble, reason = None, None
    try:
        folding = _Folding(_opened(task.store), partition, counters, task.finished.get(partition, {}))
        if is_behind(folding.next_offset, known):
            trouble = WriteFailure.POSITION_LOST
            reason = (
                f"the stored offset of partition {partition} moved back from {known} to {folding.next_offset}"
            )
        else:
            for rows in batches:
                folding.take(rows)
            folding.write()
    except StoreFullError as error:
        trouble, reason = WriteFailure.STORE_FULL, str(error)
    except StoreUnavailableError as error:
        trouble, reason = WriteFailure.STORE_UNAVAILABLE, str(error)
    except StalePositionError as error:
        trouble, reason = WriteFailure.STALE, str(error)
    drops = tuple(folding.drops.take()) if folding else ()
    return Outcome(partition, folding.next_offset if folding else known, counters, trouble, reason, drops)


@functools.lru_cache(maxsize=1)
def _opened(settings: StoreSettings) -> Store:
    """Cache the store: Spark reuses workers, and connecting costs more than a batch."""
    return settings.open()


class _Folding:
    """Folds one partition and writes it in chunks."""

    def __init__(
        self, store: Store, partition: int, counters: Counters, finished: Mapping[str, ClientChanges]
    ) -> None:
        """Load the stored position."""
        self._store = store
        self.drops = store.drops
        self._partition = partition
        self._counters = counters
        self._finished = finished
        with self._counting_operations():
            position = store.partition_position(partition)
        self.next_offset = position.next_offset if position else None
        """The stored position."""
        self._fold = PartitionFold(position)

    def take(self, rows: pa.RecordBatch) -> None:
        """Fold rows, writing a chunk whenever it is full."""
        first = int(rows.column("offset").to_numpy().searchsorted(self._fold.next_offset))
        for begin in range(first, len(rows), STEP_RECORDS):
            self._step(rows.slice(begin, STEP_RECORDS))
            if _is_full(self._fold):
                self.write()

    def _step(self, rows: pa.RecordBatch) -> None:
        fold, counters = self._fold, self._counters
        remainder = cancel_acknowledged(rows, fold)
        counters.records += len(rows)
        counters.messages += remainder.cancelled
        fold.repeated += remainder.repeats
        for record in remainder.records:
            if isinstance(record, Skipped):
                counters.unreadable += record is Skipped.UNREADABLE
                continue
            fold.take(record)
            if isinstance(record, Message):
                counters.messages += 1
                if self._finished:
                    self._omit_if_finished(record)
        fold.skip_to(rows.column("offset")[-1].as_py() + 1)

    def write(self) -> None:
        """Write the pending changes, if any."""
        fold = self._fold
        if fold.next_offset == (self.next_offset or 0):
            return
        batch = fold.batch()
        counters, expired, discarded = self._counters, self._store.expired, self._store.discarded
        with self._counting_operations():
            counters.dropped += self._store.write(self._partition, batch)
        self.next_offset = batch.position.next_offset
        counters.expired += self._store.expired - expired
        counters.discarded += self._store.discarded - discarded
        counters.repeats += fold.repeated
        for client_id, changes in batch.clients.items():
            if changes.discarded:
                self.drops.add(client_id, "session_ended", len(changes.discarded))
            counters.stored += len(changes.added)
            counters.discarded += len(changes.discarded)
            counters.deleted += len(changes.deleted) + len(changes.received)
        self._fold = PartitionFold(batch.position)

    def _omit_if_finished(self, message: Message) -> None:
        """Called after the fold has taken it, because deduplication must see every message."""
        later, changes = self._finished.get(message.client_id), self._fold.clients.get(message.client_id)
        if later and changes and (message.offset in later.deleted or message.offset < (later.cleared or 0)):
            changes.added.pop(message.offset, None)

    @contextmanager
    def _counting_operations(self) -> Iterator[None]:
        before = self._store.operations
        try:
            yield
        finally:
            self._counters.operations += self._store.operations - before


def _is_full(fold: PartitionFold) -> bool:
    """Only pending changes count, so a long run of acknowledged messages is one chunk."""
    pending = fold.clients.values()
    if sum(len(one.added) + len(one.deleted) + len(one.received) for one in pending) >= CHUNK_CHANGES:
        return True
    return sum(_size(message) for one in pending for message in one.added.values()) >= CHUNK_BYTES


def _size(message: Message) -> int:
    """Its headers include the topic and the filter."""
    headers = sum(len(name) + len(value or b"") for name, value in message.headers)
    return len(message.client_id) + len(message.value) + headers
