"""Records rejected clients in the identity database, in batches and from a thread.

The queue is bounded, because clients control how often they retry. A database outage only loses entries.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable
from dataclasses import replace

from edge.gateway.threads import to_daemon_thread
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.identity.errors import IdentityError
from sluicemq.identity.unauthorized import Unauthorized

log = logging.getLogger(__name__)

_PERIOD = 1.0  # seconds for a batch to accumulate
_MOST = 1_000  # queued client ids; further rejections are only counted


class RejectedClients:
    """Batches rejections by client id."""

    def __init__(self, record: Callable[[Iterable[Unauthorized]], None]) -> None:
        """`record`: `sluicemq.identity.unauthorized.UnauthorizedClients.record`; it blocks."""
        self._record = record
        self._lines: dict[str, Unauthorized] = {}
        self._timer: asyncio.TimerHandle | None = None
        self._writing: asyncio.Task[None] | None = None
        self._is_closed = False
        self._loop = asyncio.get_running_loop()

    def note(self, client_id: str, address: str, username: str | None, reason: str) -> None:
        """Record a rejection."""
        before = self._lines.get(client_id)
        if before is None and len(self._lines) >= _MOST:
            return
        line = Unauthorized(client_id, address, username, reason, epoch_ms())
        self._lines[client_id] = line if before is None else replace(line, attempts=before.attempts + 1)
        if self._timer is None and self._writing is None and not self._is_closed:
            self._timer = self._loop.call_later(_PERIOD, self._write_soon)

    async def close(self) -> None:
        """Write what is left."""
        self._is_closed = True
        if self._timer is not None:
            self._timer.cancel()
        if self._writing is not None:
            await self._writing
        await self._write()

    def _write_soon(self) -> None:
        self._timer = None
        self._writing = self._loop.create_task(self._write())
        self._writing.add_done_callback(self._written)

    def _written(self, _: asyncio.Task[None]) -> None:
        self._writing = None
        if self._lines and not self._is_closed:
            self._timer = self._loop.call_later(_PERIOD, self._write_soon)

    async def _write(self) -> None:
        lines = self._lines
        self._lines = {}
        if not lines:
            return
        try:
            await to_daemon_thread(lambda: self._record(lines.values()))
        except IdentityError as error:
            log.warning("Cannot record %d rejected clients: %s", len(lines), error)
