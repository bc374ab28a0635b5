"""The latest records of one partition of `tbmq.msg.persisted`, by client. No I/O.

A backlog is the store's part and the log's after it. Reading the latter from Kafka decodes every client's records.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from contracts.persisted_record import Event, Message, memory_of

MAX_BYTES = 64 << 20
"""For all partitions together."""
_SECONDS = 30.0
"""How long a record is kept at least, if there is room. A working sink is about two of its batches behind."""
REFERENCE_BYTES = 10
"""Of an element of a Python list."""
_CLIENT_BYTES = 200


class RecentRecords:
    """It gets what the cursor has read, so without duplicates. The older of two halves is dropped as a whole."""

    def __init__(self, start: int, max_bytes: int) -> None:
        self.start = start
        """It has every record from this offset up to the cursor."""
        self._older: dict[str, list[Message | Event]] = {}
        self._newer: defaultdict[str, list[Message | Event]] = defaultdict(list)
        self._newer_start, self._newer_until = start, 0.0
        self._room = self._half = max_bytes // 2

    def add(self, parts: Sequence[tuple[Message | Event, Sequence[str]]]) -> None:
        """Take the next record, as `PersistedLogCursor.read` returns it."""
        newer, known = self._newer, len(self._newer)
        for record, clients in parts:
            for client_id in clients:
                newer[client_id].append(record)
            self._room -= memory_of((record,)) + REFERENCE_BYTES * len(clients)
        self._room -= _CLIENT_BYTES * (len(newer) - known)
        if self._room < 0:
            self._drop_older(parts[0][0].offset + 1)

    def tick(self, now: float, position: int) -> None:
        """Drop old records; `position` is the cursor's."""
        if now >= self._newer_until:
            self._newer_until = now + _SECONDS
            self._drop_older(position)

    def of(self, client_id: str) -> list[Message | Event]:
        """A new list of one client's records."""
        return [*self._older.get(client_id, ()), *self._newer.get(client_id, ())]

    def _drop_older(self, position: int) -> None:
        self._older, self._newer, self._room = self._newer, defaultdict(list), self._half
        self.start, self._newer_start = self._newer_start, position
