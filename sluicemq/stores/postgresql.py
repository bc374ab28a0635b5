"""PostgreSQL, through psycopg.

Behind a pooler such as PgBouncer, each transaction may run in another session, which other clients share. So nothing
may outlive a transaction there: no setting, lock, cursor or prepared statement.
"""

import time
from typing import Any

import psycopg
from psycopg._preparing import Prepare
from psycopg.abc import PQGen
from sqlalchemy import Connection, Engine, create_engine, event
from sqlalchemy.engine import URL

_NETWORK_DEFAULTS = {
    "connect_timeout": 5,
    # Detect a lost machine in 25 s even during statements that may run for long.
    "keepalives_idle": 10,
    "keepalives_interval": 5,
    "keepalives_count": 3,
}
# An abandoned attempt must not stay queued for a lock, nor a lost client keep its locks.
_SET_TIMEOUTS = """
    SELECT set_config('lock_timeout', %(lock)s, %(is_local)s),
           set_config('idle_in_transaction_session_timeout', %(idle)s, %(is_local)s)
"""


class TimedConnection(psycopg.Connection[Any]):
    """Closes itself when the server does not respond; libpq has no read timeout.

    TCP keepalives are not enough: the kernel of a frozen server or proxy keeps answering them.
    """

    socket_timeout: float
    """Seconds without any traffic after which an operation fails."""

    def wait[T](self, gen: PQGen[T], *args: Any, **options: Any) -> T:
        """Run an operation; all of psycopg's I/O on an open connection passes through here."""
        return super().wait(self._timed(gen), *args, **options)

    def _timed[T](self, operation: PQGen[T]) -> PQGen[T]:
        active_at = time.monotonic()
        try:
            wanted = next(operation)
            while True:
                # psycopg resumes an operation ten times a second, whether the socket is ready or not.
                if ready := (yield wanted):
                    active_at = time.monotonic()
                elif time.monotonic() - active_at > self.socket_timeout:
                    self.pgconn.finish()
                    raise psycopg.OperationalError(
                        f"PostgreSQL has not responded for {self.socket_timeout:g} s"
                    )
                wanted = operation.send(ready)
        except StopIteration as done:
            result: T = done.value
            return result


class _UnnamedStatementCursor(psycopg.Cursor[Any]):
    """Where nothing may be prepared by name, `executemany` reuses the protocol's unnamed statement.

    Parsing and planning for each row would double the time of a batch. psycopg has no public way to avoid that.
    """

    _parsed: object = None
    """The unnamed statement's text and parameter types, during an `executemany`."""

    def executemany(self, *arguments: Any, **options: Any) -> None:
        try:
            super().executemany(*arguments, **options)
        finally:
            self._parsed = None  # any other query replaces the unnamed statement

    def _get_prepared(self, pgq: Any, prepare: bool | None = None) -> tuple[Prepare, bytes]:
        if not prepare:  # only `executemany` asks for it
            return super()._get_prepared(pgq, prepare)
        previous = self._parsed
        self._parsed = (pgq.query, pgq.types)
        return Prepare.YES if previous == self._parsed else Prepare.SHOULD, b""


def create(url: URL, socket_timeout: int, **options: Any) -> Engine:
    """An engine whose operations fail after `socket_timeout` seconds of silence; `options` are `create_engine`'s.

    Raises:
        ValueError: The URL's `prepare_threshold` is invalid.
    """
    threshold = str(url.query.get("prepare_threshold", "")).lower()
    if threshold not in ("", "none") and not threshold.isdecimal():
        raise ValueError("prepare_threshold must be a whole number, or none")
    engine = create_engine(url.difference_update_query(["prepare_threshold"]), **options)
    timeouts = {"lock": f"{socket_timeout}s", "idle": f"{2 * socket_timeout}s"}

    @event.listens_for(engine, "do_connect")
    def connect(_dialect: Any, record: Any, arguments: Any, parameters: Any) -> TimedConnection:
        connection = TimedConnection.connect(*arguments, **{**_NETWORK_DEFAULTS, **parameters})
        connection.socket_timeout = socket_timeout
        try:
            record.info["has_pooler"] = _has_pooler(connection)
            if record.info["has_pooler"]:
                connection.prepare_threshold = None
            else:
                connection.execute(_SET_TIMEOUTS, {**timeouts, "is_local": False})
            connection.commit()
        except psycopg.Error:
            connection.close()
            raise
        if threshold:
            connection.prepare_threshold = None if threshold == "none" else int(threshold)
        if connection.prepare_threshold is None:
            connection.cursor_factory = _UnnamedStatementCursor
        return connection

    @event.listens_for(engine, "begin")
    def begin(connection: Connection) -> None:
        if connection.info["has_pooler"]:
            connection.exec_driver_sql(_SET_TIMEOUTS, {**timeouts, "is_local": True})

    return engine


def is_read_only(error: BaseException) -> bool:
    """Whether the server has rejected a write because it is not the primary."""
    return isinstance(error, psycopg.errors.ReadOnlySqlTransaction)


def _has_pooler(connection: TimedConnection) -> bool:
    """A pooler makes up the process id that it announces at login, because it has to route cancel requests."""
    return connection.execute("SELECT pg_backend_pid()").fetchone() != (connection.info.backend_pid,)
