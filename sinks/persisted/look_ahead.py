"""Finds the acknowledgements that follow a full chunk in its batch, so that their messages are never stored.

Leaving them out is safe, as `Store.release` is: readers apply the rest of the log, which would remove them anyway.
"""

from collections import defaultdict, deque
from collections.abc import Iterator, Sequence
from dataclasses import replace

import pyarrow as pa  # type: ignore[import-untyped]

from sinks.persisted.columns import is_event
from sinks.persisted.records import read_records
from sluicemq.contracts.persisted_log import PartitionFold
from sluicemq.contracts.persisted_record import ACKNOWLEDGEMENTS, Event, EventKind, Message

MAX_BYTES = 16 << 20
"""The bytes of the rows that wait for the fold."""
_MAX_OFFSETS = 250_000  # acknowledgements in those rows; each takes up to 200 bytes here


class LookAhead(Iterator[pa.RecordBatch]):
    """Passes on one partition's steps. It reads further only when asked to."""

    def __init__(self, steps: Iterator[pa.RecordBatch]) -> None:
        self._steps = steps
        self._waiting: deque[tuple[pa.RecordBatch, int]] = deque()
        self._bytes = self._offsets = 0
        self._acked = defaultdict[int, list[str]](list)
        self._omitted: dict[str, set[int]] = {}

    def __next__(self) -> pa.RecordBatch:
        if not self._waiting:
            self._acked.clear()
            return next(self._steps)
        rows, offsets = self._waiting.popleft()
        self._bytes -= rows.nbytes
        self._offsets -= offsets
        return rows

    def omit_acknowledged(self, fold: PartitionFold) -> None:
        """Remove the messages that later steps acknowledge."""
        self._read()
        for offset in [at for at in self._acked if at < fold.next_offset]:
            for client_id in self._acked.pop(offset):
                if (changes := fold.clients.get(client_id)) is not None and offset in changes.added:
                    del changes.added[offset]
                    self._omitted.setdefault(client_id, set()).add(offset)

    def without_omitted(self, records: Sequence[Message | Event]) -> Sequence[Message | Event]:
        """A record without mentions of those messages, which a store would take for trimmed ones."""
        return list(map(self._without_omitted, records)) if self._omitted else records

    def _without_omitted(self, record: Message | Event) -> Message | Event:
        if isinstance(record, Message) or record.kind not in ACKNOWLEDGEMENTS:
            return record
        if (omitted := self._omitted.get(record.client_id)) is None:
            return record
        rest = replace(record, offsets=tuple(at for at in record.offsets if at not in omitted))
        if record.kind is EventKind.ACKED:
            omitted.difference_update(record.offsets)
            if not omitted:
                del self._omitted[record.client_id]
        return rest

    def _read(self) -> None:
        while self._bytes < MAX_BYTES and self._offsets < _MAX_OFFSETS:
            if (rows := next(self._steps, None)) is None:
                return
            offsets = 0
            for event in _acked_in(rows):
                offsets += len(event.offsets)
                for offset in event.offsets:
                    if offset < event.offset:
                        self._acked[offset].append(event.client_id)
            self._waiting.append((rows, offsets))
            self._bytes += rows.nbytes
            self._offsets += offsets


def _acked_in(rows: pa.RecordBatch) -> Iterator[Event]:
    for record in read_records(rows.filter(is_event(rows))):
        if isinstance(record, Sequence):
            yield from (
                listed for listed in record if isinstance(listed, Event) and listed.kind is EventKind.ACKED
            )
