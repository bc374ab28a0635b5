"""Combines the socket writes of one loop iteration."""

import asyncio
from typing import Protocol

from edge.gateway.connections.departures import Departures
from sluicemq.telemetry.counters import Counters


class _Flushable(Protocol):
    def flush(self) -> None: ...


class Outbox:
    """Flushes each connection with output once per loop iteration."""

    def __init__(self, counters: Counters | None = None, departures: Departures | None = None) -> None:
        self.counters = counters or Counters()
        """Where the connections count their bytes."""
        self.departures = departures or Departures()
        """Where the connections' ends wait their turn."""
        self._loop = asyncio.get_running_loop()
        self._dirty: list[_Flushable] = []

    def add(self, connection: _Flushable) -> None:
        """Schedule a flush. A connection adds itself only once."""
        if not self._dirty:
            self._loop.call_soon(self._flush)
        self._dirty.append(connection)

    def _flush(self) -> None:
        dirty = self._dirty
        self._dirty = []
        for connection in dirty:
            connection.flush()
