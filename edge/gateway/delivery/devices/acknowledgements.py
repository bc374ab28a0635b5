"""Appends clients' acknowledgements to `tbmq.msg.persisted`: one record per client, kind and event loop iteration."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable

from contracts import persisted_record
from contracts.link.port import Link, Log, Result
from contracts.persisted_record import EventKind
from edge.gateway.connections.connection import Connection
from edge.gateway.connections.pending_records import PendingRecords


class Acknowledgements:
    """If a record is lost, rejected or fenced, the client's next connection repeats that step."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._loop = asyncio.get_running_loop()
        self._acked: dict[Connection, list[int]] = {}
        self._received: dict[Connection, list[tuple[int, Callable[[], None]]]] = {}
        self._is_due = False
        self._pending = PendingRecords()

    def acked(self, connection: Connection, offset: int) -> None:
        """A message was acknowledged or dropped."""
        self._acked.setdefault(connection, []).append(offset)
        self._flush_soon(connection)

    def received(self, connection: Connection, offset: int, durable: Callable[[], None]) -> None:
        """PUBREC arrived; `durable` is called when PUBREL may be sent (I5)."""
        self._received.setdefault(connection, []).append((offset, durable))
        self._flush_soon(connection)

    def when_settled(self, client_id: str, settled: Callable[[], None]) -> None:
        """Call back once none of a client's acknowledgements is pending, which may be now."""
        self._pending.when_none(client_id, settled)

    def _flush_soon(self, connection: Connection) -> None:
        self._pending.add(connection.client_id)
        if not self._is_due:
            self._is_due = True
            self._loop.call_soon(self._flush)

    def _flush(self) -> None:
        self._is_due = False
        received, self._received = self._received, {}
        acked, self._acked = self._acked, {}
        for connection, entries in received.items():
            self._append(connection, EventKind.RECEIVED, *zip(*entries, strict=True))
        for connection, offsets in acked.items():
            self._append(connection, EventKind.ACKED, offsets, ())

    def _append(
        self,
        connection: Connection,
        kind: EventKind,
        offsets: Collection[int],
        callbacks: Iterable[Callable[[], None]],
    ) -> None:
        def done(result: Result) -> None:
            if result.error is None:
                for callback in callbacks:
                    callback()
            self._pending.done(connection.client_id, len(offsets))

        key = persisted_record.encode_key(connection.client_id)
        value, headers = persisted_record.encode_event(kind, offsets)
        self._link.append(Log.ACKNOWLEDGEMENTS, key, value, headers, done, connection_id=connection.id)
