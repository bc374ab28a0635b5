"""Appends clients' acknowledgements to `tbmq.msg.persisted`, in one record per client and kind.

A PUBREL waits for its PUBREC's record. Nothing normally waits for that of a PUBACK or PUBCOMP, so those are collected.
"""

from collections.abc import Callable, Iterable

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.pending_records import PendingRecords
from sluicemq.contracts import persisted_record
from sluicemq.contracts.link.port import Link, Log, Result
from sluicemq.contracts.persisted_record import EventKind
from sluicemq.kafka_io.batching import EXCHANGE_PAUSES, UNHURRIED, Batcher

# A killed node's successor repeats what is not written. So a busy client's acknowledgements wait less than `UNHURRIED`.
_BUSY_OFFSETS, _BUSY_SECONDS = 8, 0.05

_Batch = dict[Connection, tuple[list[int], list[Callable[[], None]]]]
"""Each connection's next record: its offsets, and what to call when it is durable."""


class Acknowledgements:
    """If a record is lost, rejected or fenced, the client's next connection repeats that step."""

    def __init__(self, link: Link, pause: float = 0.0) -> None:
        """`pause` is the batch delay, in seconds."""
        self._link = link
        self._pause = pause
        self._received: _Batch = {}
        self._acked: _Batch = {}
        self._discarded: _Batch = {}
        self._abandoned: _Batch = {}
        self._receptions = Batcher(self._flush_received)
        self._completions = Batcher(self._flush)
        self._pending = PendingRecords()

    def acked(self, connection: Connection, offset: int, durable: Callable[[], None] | None = None) -> None:
        """The client acknowledged a message. That stays true however late it is written."""
        self._add(self._acked, connection, offset, durable)
        if (count := len(self._acked[connection][0])) == 1:
            self._completions.due_within(UNHURRIED)
        elif count == _BUSY_OFFSETS:
            self._completions.due_within(_BUSY_SECONDS)

    def hurry(self) -> None:
        """Something waits for the acknowledgements so far."""
        self._completions.due_within(0)

    def discarded(self, connection: Connection, offset: int) -> None:
        """A message was dropped, which only the session's current connection may decide (I6)."""
        self._add(self._discarded, connection, offset, None)
        self.hurry()

    def abandoned(self, connection: Connection, offset: int, durable: Callable[[], None]) -> None:
        """As `discarded`, for a message that still needs a PUBREL; `durable` is as in `received`."""
        self._add(self._abandoned, connection, offset, durable)
        self.hurry()

    def received(self, connection: Connection, offset: int, durable: Callable[[], None]) -> None:
        """PUBREC arrived; `durable` is called when PUBREL may be sent (I5)."""
        self._add(self._received, connection, offset, durable)
        self._receptions.add(connection.client_id, EXCHANGE_PAUSES)

    def when_settled(self, client_id: str, settled: Callable[[], None]) -> None:
        """Call back once none of a client's acknowledgements is pending, which may be now."""
        if client_id in self._pending:
            self.hurry()
        self._pending.when_none(client_id, settled)

    def _add(
        self, batch: _Batch, connection: Connection, offset: int, durable: Callable[[], None] | None
    ) -> None:
        if (record := batch.get(connection)) is None:
            record = batch[connection] = [], []
            self._pending.add(connection.client_id)
        record[0].append(offset)
        if durable is not None:
            record[1].append(durable)

    def _flush_received(self) -> None:
        if self._received:
            self._receptions.begin_now(self._pause)
            self._append_all(Log.ACKNOWLEDGEMENTS, EventKind.RECEIVED, self._received)

    def _flush(self) -> None:
        self._completions.begin_now()
        self._flush_received()
        self._append_all(Log.ACKNOWLEDGEMENTS, EventKind.ACKED, self._acked)
        self._append_all(Log.DISCARDS, EventKind.ACKED, self._discarded)
        self._append_all(Log.DISCARDS, EventKind.RECEIVED, self._abandoned)

    def _append_all(self, log: Log, kind: EventKind, batch: _Batch) -> None:
        for connection, record in batch.items():
            self._append(log, connection, kind, *record)
        batch.clear()

    def _append(
        self,
        log: Log,
        connection: Connection,
        kind: EventKind,
        offsets: Iterable[int],
        callbacks: Iterable[Callable[[], None]],
    ) -> None:
        def done(result: Result) -> None:
            if result.error is None:
                for callback in callbacks:
                    callback()
            self._pending.done(connection.client_id)

        queue = connection.handle.queue if connection.handle else connection.client_id
        key = persisted_record.encode_key(queue)
        value, headers = persisted_record.encode_event(kind, offsets)
        self._link.append(log, key, value, headers, done, connection_id=connection.id)
