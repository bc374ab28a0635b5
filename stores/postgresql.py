"""A psycopg connection with a read timeout, which libpq lacks.

TCP keepalives are not enough: the kernel of a frozen server or proxy keeps answering them.
"""

from __future__ import annotations

import time
from typing import Any, TypeVar

import psycopg
from psycopg.abc import PQGen

T = TypeVar("T")

_NETWORK_DEFAULTS = {
    "connect_timeout": 5,
    # Detect a lost machine in 25 s even during statements that may run for long.
    "keepalives_idle": 10,
    "keepalives_interval": 5,
    "keepalives_count": 3,
}
_SERVER_TIMEOUTS = """
    SELECT set_config('lock_timeout', %s, false), set_config('idle_in_transaction_session_timeout', %s, false)
"""


class TimedConnection(psycopg.Connection[Any]):
    """Closes itself when the server does not respond."""

    socket_timeout: float
    """Seconds without any traffic after which an operation fails."""

    def wait(self, gen: PQGen[T], *args: Any, **options: Any) -> T:
        """Run an operation; all of psycopg's I/O on an open connection passes through here."""
        return super().wait(self._timed(gen), *args, **options)

    def _timed(self, operation: PQGen[T]) -> PQGen[T]:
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


def connect(socket_timeout: int, *arguments: Any, **parameters: Any) -> TimedConnection:
    """Open a connection; all arguments but the first are those of `psycopg.connect`."""
    connection = TimedConnection.connect(*arguments, **{**_NETWORK_DEFAULTS, **parameters})
    connection.socket_timeout = socket_timeout
    try:
        # An abandoned attempt must not stay queued for a lock, nor a lost client keep its locks.
        connection.execute(_SERVER_TIMEOUTS, (f"{socket_timeout}s", f"{2 * socket_timeout}s"))
        connection.commit()
    except psycopg.Error:
        connection.close()
        raise
    return connection
