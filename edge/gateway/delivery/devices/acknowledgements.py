"""Appends clients' acknowledgements to `tbmq.msg.persisted`, in one record per client and kind.

They are written at once if something waits for one of them, as a QoS 2 exchange or a connection's end does.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable

from contracts import persisted_record
from contracts.link.port import Link, Log, Result
from contracts.persisted_record import EventKind
from edge.gateway.connections.connection import Connection
from edge.gateway.connections.pending_records import PendingRecords

LINGER_SECONDS = 0.05
"""How long PUBACKs are collected, to save Kafka requests. If the node is killed, that much more is sent again."""

_Batch = dict[Connection, tuple[list[int], list[Callable[[], None]]]]
"""Each connection's next record: its offsets, and what to call when it is durable."""


class Acknowledgements:
    """If a record is lost, rejected or fenced, the client's next connection repeats that step."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._loop = asyncio.get_running_loop()
        self._received: _Batch = {}
        self._acked: _Batch = {}
        self._discarded: _Batch = {}
        self._abandoned: _Batch = {}
        self._is_due = False
        self._timer: asyncio.TimerHandle | None = None
        self._pending = PendingRecords()

    def acked(self, connection: Connection, offset: int, durable: Callable[[], None] | None = None) -> None:
        """The client acknowledged a message. That stays true however late it is written."""
        self._add(self._acked, connection, offset, durable)
        if durable is not None:
            self._flush_soon()
        elif self._timer is None:
            self._timer = self._loop.call_later(LINGER_SECONDS, self._flush_soon)

    def discarded(self, connection: Connection, offset: int) -> None:
        """A message was dropped, which only the session's current connection may decide (I6)."""
        self._add(self._discarded, connection, offset, None)
        self._flush_soon()

    def abandoned(self, connection: Connection, offset: int, durable: Callable[[], None]) -> None:
        """As `discarded`, for a message that still needs a PUBREL; `durable` is as in `received`."""
        self._add(self._abandoned, connection, offset, durable)
        self._flush_soon()

    def received(self, connection: Connection, offset: int, durable: Callable[[], None]) -> None:
        """PUBREC arrived; `durable` is called when PUBREL may be sent (I5)."""
        self._add(self._received, connection, offset, durable)
        self._flush_soon()

    def when_settled(self, client_id: str, settled: Callable[[], None]) -> None:
        """Call back once none of a client's acknowledgements is pending, which may be now."""
        if client_id in self._pending:
            self._flush_soon()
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

    def _flush_soon(self) -> None:
        if not self._is_due:
            self._is_due = True
            self._loop.call_soon(self._flush)

    def _flush(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._is_due, self._timer = False, None
        for log, kind, batch in (
            (Log.ACKNOWLEDGEMENTS, EventKind.RECEIVED, self._received),
            (Log.ACKNOWLEDGEMENTS, EventKind.ACKED, self._acked),
            (Log.DISCARDS, EventKind.ACKED, self._discarded),
            (Log.DISCARDS, EventKind.RECEIVED, self._abandoned),
        ):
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

        key = persisted_record.encode_key(connection.client_id)
        value, headers = persisted_record.encode_event(kind, offsets)
        self._link.append(log, key, value, headers, done, connection_id=connection.id)
