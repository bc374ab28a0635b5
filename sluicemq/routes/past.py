"""Reconstructs a past subscription table from the compacted log.

Compaction may have removed a record that was current at the requested position and was superseded later. Any of these
conditions rules that out:

* The position is the end of the log.
* The offsets before the position have no gap.
* A key occurs twice before the position. The cleaner has not got that far, or it would have removed the older record,
  and it removes only records that were superseded before the offset it has reached.
* All later records are younger than the topic's `min.compaction.lag.ms`.

Otherwise the read fails, unless the caller accepts an incomplete table.
"""

import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import pyarrow as pa  # type: ignore[import-untyped]
import pyarrow.compute as pc  # type: ignore[import-untyped]

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io import Kafka
from sluicemq.routes.assumptions import NOWHERE
from sluicemq.routes.changes import Latest, read_changes
from sluicemq.routes.errors import PastTableError
from sluicemq.routes.kafka import RouteLog
from sluicemq.routes.partition import route_rows
from sluicemq.routes.snapshot import STREAM_ROWS
from sluicemq.routes.table import empty_state, merge

LAG_SETTING = "min.compaction.lag.ms"


@dataclass(frozen=True)
class Evidence:
    """The result of scanning the log up to a position."""

    records: int
    has_gap: bool
    """Whether an offset is missing."""
    has_pair: bool
    """Whether a key occurs twice."""

    @property
    def is_proof(self) -> bool:
        """Whether the table is provably complete."""
        return self.has_pair or not self.has_gap


@dataclass(frozen=True)
class PastPartition:
    """One partition of the table as of an offset, with assumptions."""

    bootstrap: Kafka
    topics: KafkaTopics
    partition: int
    end: int
    """The position, as an exclusive offset."""
    is_proved: bool
    """Skips the check: the table is known to be complete, or the caller accepts an incomplete one."""
    assumed: Latest

    def routes(self) -> Iterator[pa.RecordBatch]:
        """Rows of the route table, without a probe row. What-if rows have a null version."""
        state = self._proved(self._state)
        if self.assumed:
            state = merge(state, read_changes(self.assumed)[0])
        for batch in state.to_batches(STREAM_ROWS):
            rows = batch.filter(batch.column("first"))
            if rows.num_rows:
                is_assumed = pc.equal(rows.column("offset"), NOWHERE)
                versions = pc.if_else(is_assumed, pa.scalar(None, pa.int64()), self.end)
                yield route_rows(rows, self.partition, versions)

    def latest(self) -> dict[bytes, tuple[int, bytes | None, int | None]]:
        """Each key's last record: (offset, value, time in ms); no tombstones. All of the partition is in memory."""
        found = self._proved(self._records)
        found |= {key: (offset, value, None) for key, (offset, value) in self.assumed.items()}
        return {key: record for key, record in found.items() if record[1]}

    @property
    def _log(self) -> RouteLog:
        return RouteLog(self.bootstrap, self.topics.subscriptions)

    def _state(self, low: int) -> pa.Table:
        state = empty_state()
        for latest in self._log.tail(self.partition, low, self.end):
            state = merge(state, read_changes(latest)[0])
        return state

    def _records(self, low: int) -> dict[bytes, tuple[int, bytes | None, int | None]]:
        found: dict[bytes, tuple[int, bytes | None, int | None]] = {}
        for message in self._log.records(self.partition, low, self.end):
            found[message.key() or b""] = (message.offset() or 0, message.value(), message.timestamp()[1])
        return found

    def _proved[Reading](self, read: Callable[[int], Reading]) -> Reading:
        """Call `read` and verify that its result is complete.

        Raises:
            PastTableError: Completeness cannot be verified.
        """
        low, end = self._log.bounds(self.partition, self.end)
        if self.is_proved or self.end >= end or self._is_within_lag(end):
            return read(low)
        before = self._evidence(low)
        while True:
            found = read(low)
            # As many records before and after: none was removed in between.
            after = self._evidence(low)
            if after == before:
                break
            before = after
        if not after.is_proof:
            raise PastTableError(
                f"partition {self.partition} of {self.topics.subscriptions} was compacted, so the table as of "
                f"offset {self.end} may be incomplete: choose a later position, or accept that "
                f"(incomplete=allow); a larger {LAG_SETTING} on that topic keeps more history"
            )
        return found

    def _evidence(self, low: int) -> Evidence:
        seen: set[int] = set()
        records = 0
        following = 0
        has_gap = False
        has_pair = False
        for message in self._log.records(self.partition, low, self.end):
            key = hash(message.key())
            offset = message.offset() or 0
            if offset != following:
                has_gap = True
            if key in seen:
                has_pair = True
            seen.add(key)
            records += 1
            following = offset + 1
        return Evidence(records, has_gap or following != self.end, has_pair)

    def _is_within_lag(self, end: int) -> bool:
        lag_ms = int(self._log.setting(LAG_SETTING) or 0)
        if lag_ms <= 0:
            return False
        later = next(iter(self._log.records(self.partition, self.end, end)), None)
        return later is None or later.timestamp()[1] > time.time() * 1000 - lag_ms
