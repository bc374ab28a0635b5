"""Sends broadcasts in short slices, so that other clients are served in between (I10)."""

import asyncio
import time
from collections import OrderedDict
from collections.abc import Callable

from edge.gateway.connections.connection import Connection

_SLICE = 0.01  # seconds; another client's message waits for about ten iterations of the event loop


class Turns:
    """What arrives for a connection while it waits is sent in the same turn, and in one write."""

    def __init__(self, pump: Callable[[Connection], None]) -> None:
        self._pump = pump
        self._loop = asyncio.get_running_loop()
        self._waiting: OrderedDict[Connection, None] = OrderedDict()
        self._is_due = False

    def add(self, connection: Connection) -> None:
        """Pump a connection after those that are waiting."""
        self._waiting[connection] = None
        if not self._is_due:
            self._is_due = True
            self._loop.call_soon(self._serve)

    def _serve(self) -> None:
        deadline = time.monotonic() + _SLICE
        try:
            while self._waiting:
                self._pump(self._waiting.popitem(last=False)[0])
                if time.monotonic() > deadline:
                    break
        finally:
            self._is_due = bool(self._waiting)
            if self._is_due:
                self._loop.call_soon(self._serve)
