"""Sends a node's clients elsewhere at a steady pace, so that the other nodes are not flooded with connects."""

import asyncio
import logging
import time
from collections.abc import Callable, Iterator
from contextlib import suppress

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.registry import ConnectionRegistry
from edge.mqtt.states import State
from sluicemq.telemetry.background import watched
from sluicemq.telemetry.health import Failure

log = logging.getLogger(__name__)

_TICK = 0.1  # seconds
_SLOWEST_BEFORE_STOP = 100.0  # disconnects per second; a few clients need not delay a stop


class Drain:
    """While it is active, the node is not ready and rejects new clients."""

    def __init__(self, registry: ConnectionRegistry, send_away: Callable[[Connection], None]) -> None:
        self._registry = registry
        self._send_away = send_away
        self.rate = 0.0
        """Disconnects per second; 0 while the node is not draining."""
        self._failure: Failure | None = None
        self._task: asyncio.Task[None] | None = None
        self._emptied = asyncio.Event()

    def change(self, rate: float) -> None:
        """Start draining or change the pace; 0 cancels it."""
        if rate or self.rate:
            log.warning(
                "Draining %g clients a second" if rate else "The drain at %g a second has ended",
                rate or self.rate,
            )
        self.rate = rate
        if self._task is not None:
            self._task.cancel()
        self._emptied.clear()
        self._task = watched(asyncio.create_task(self._run())) if rate else None
        self._failure = (self._failure or Failure("the node is draining", time.time())) if rate else None

    def failure(self) -> Failure | None:
        """The node is not ready while it drains."""
        return self._failure

    async def finish_within(self, seconds: float) -> None:
        """Drain fast enough to have no clients after this time, and wait for that."""
        self.change(max(self.rate, len(self._registry) / seconds, _SLOWEST_BEFORE_STOP))
        with suppress(TimeoutError):
            await asyncio.wait_for(self._emptied.wait(), seconds)

    async def _run(self) -> None:
        """Continues when the node is empty, because a client that was being authenticated may still arrive."""
        remaining: Iterator[Connection] = iter(())
        allowed = 1.0
        counted_at = time.monotonic()
        while True:
            while allowed >= 1:
                connection = next(remaining, None) or next(remaining := self._connected(), None)
                if connection is None:
                    self._emptied.set()
                    break
                self._send_away(connection)
                allowed -= 1
            await asyncio.sleep(_TICK)
            now = time.monotonic()
            # No more than a second's worth, so that a pause of the event loop causes no burst.
            allowed = min(allowed + self.rate * (now - counted_at), max(1.0, self.rate))
            counted_at = now

    def _connected(self) -> Iterator[Connection]:
        return (connection for connection in self._registry if connection.core.state is State.CONNECTED)
