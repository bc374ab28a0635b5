"""Appends Kafka partitions to an SQL store; runs in Spark's Python workers, or in the driver.

Rows arrive in offset order. Each chunk is committed with its end offset, so a retry skips rows already stored.
"""

import functools
import itertools
import operator
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

import pyarrow as pa  # type: ignore[import-untyped]

from sinks.outcomes import Counters, Outcome, WriteFailure, encode_outcome
from sinks.partition_rows import is_behind, runs
from sluicemq.stores import StalePositionError, StoreUnavailableError


class RowStore(Protocol):
    """A store that rows are appended to."""

    def positions(self, partitions: Iterable[int]) -> dict[int, int | None]:
        """The next offset of each partition; None if nothing is stored for it."""
        ...

    def write(self, partition: int, begins: int | None, next_offset: int, rows: Sequence[Any]) -> None:
        """Write rows and advance the partition to `next_offset`, atomically.

        Raises:
            StalePositionError: The stored position is not `begins`.
            StoreUnavailableError: The store is unavailable.
        """
        ...

    def misconfiguration(self) -> str | None:
        """A server setting that can reject rows, with its remedy; None if there is none."""
        ...

    def expire(self, before_ms: int) -> int:
        """Delete rows older than `before_ms`, except those known to have arrived later, and return their count."""
        ...

    def close(self) -> None:
        """Close the connections."""
        ...


class RowFormat(Protocol):
    """Converts records to rows and opens their store. Serialized to the workers."""

    def __hash__(self) -> int:
        """The key under which a worker caches its open store."""
        ...

    def open(self) -> RowStore:
        """Open the store."""
        ...

    def read(self, rows: pa.RecordBatch) -> Iterator[tuple[int, Any | None]]:
        """Yield each record's offset and the row to store, or None if the record is malformed."""
        ...

    def size(self, row: Any) -> int:
        """A row's approximate size in bytes."""
        ...


MAX_CHUNK_BYTES = 8 << 20
"""Bytes per transaction, exceeded by at most one row. Bounds worker memory and how long other writers wait."""
MAX_CHUNK_ROWS = 10_000
"""Rows per transaction."""


@dataclass(frozen=True)
class AppendTask:
    """The parameters sent to the workers with each batch."""

    format: RowFormat
    known: dict[int, int | None]
    """The driver's last known position of each partition."""
    store: RowStore | None = None
    """The driver's open store, if the task runs there."""


def append_partitions(batches: Iterator[pa.RecordBatch], task: AppendTask) -> Iterator[pa.RecordBatch]:
    """Append each Kafka partition of a Spark task in turn; yields one outcome row per partition."""
    found = itertools.chain.from_iterable(map(runs, batches))
    for partition, run in itertools.groupby(found, key=operator.itemgetter(0)):
        yield encode_outcome(_append(partition, (rows for _, rows in run), task))
    # groupby has consumed all input, as Spark requires of a worker.


def _append(partition: int, batches: Iterator[pa.RecordBatch], task: AppendTask) -> Outcome:
    known = task.known.get(partition)
    counters = Counters()
    stored = known
    trouble = None
    reason = None
    try:
        store = task.store or _opened(task.format)
        stored = store.positions([partition])[partition]
        if is_behind(stored, known):
            trouble = WriteFailure.POSITION_LOST
            reason = f"the stored offset of partition {partition} moved back from {known} to {stored}"
        else:
            for next_offset, rows in _chunks(batches, stored or 0, task.format, counters):
                store.write(partition, stored, next_offset, rows)
                stored = next_offset
                counters.stored += len(rows)
    except StoreUnavailableError as error:
        trouble = WriteFailure.STORE_UNAVAILABLE
        reason = str(error)
    except StalePositionError as error:
        trouble = WriteFailure.STALE
        reason = str(error)
    return Outcome(partition, stored, counters, trouble, reason)


def _chunks(
    batches: Iterator[pa.RecordBatch], begins: int, format: RowFormat, counters: Counters
) -> Iterator[tuple[int, list[Any]]]:
    """Yield (next offset, rows) in transaction-sized chunks, starting at `begins`.

    The final offset also covers trailing records that are not stored.
    """
    chunk: list[Any] = []
    used = 0
    yielded = begins
    end = begins
    for batch in batches:
        end = max(end, batch.column("offset")[-1].as_py() + 1)
        if end <= begins:
            continue
        counters.records += batch.num_rows
        for offset, row in format.read(batch):
            if offset < begins:
                continue
            if row is None:
                counters.unreadable += 1
                continue
            counters.messages += 1
            chunk.append(row)
            used += format.size(row)
            if used >= MAX_CHUNK_BYTES or len(chunk) >= MAX_CHUNK_ROWS:
                yielded = offset + 1
                yield yielded, chunk
                chunk = []
                used = 0
    if end > yielded:
        yield end, chunk


@functools.lru_cache(maxsize=1)
def _opened(format: RowFormat) -> RowStore:
    """Cache the store: Spark reuses workers, and connecting costs more than a batch."""
    return format.open()
