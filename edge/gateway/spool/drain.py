"""Sends the spool from its oldest message on, and removes what the coordinator has committed."""

import asyncio
import math
import time
from collections import deque
from collections.abc import Callable

from edge.gateway.spool.batches import Batch
from edge.gateway.spool.spool import Spool
from sluicemq.contracts.link.envelope import SpoolPosition
from sluicemq.telemetry.background import watched

Send = Callable[[SpoolPosition, Batch], None]
"""Appends a batch to the uplink; see `sluicemq.contracts.link.spooled` for the position."""
_MIN_BYTES, _MAX_BYTES = 64 << 10, 8 << 20
_MESSAGE_BYTES = 512  # added for each message, because the coordinator's time depends on their number
_QUEUEING = 1.0  # seconds of delay that the drain may cause


class Window:
    """Limits how much of the spool is between the edge and the coordinator's commit. No I/O and no clock.

    Heartbeats, fences and other edges' records queue behind it (I14). So the window grows only while commits return
    about as fast as on an idle link.
    """

    def __init__(self) -> None:
        self._size = _MIN_BYTES
        self._used = 0
        self._fastest = math.inf
        self._growth = 0

    @property
    def has_room(self) -> bool:
        """Whether another batch may be sent."""
        return self._used < self._size

    def sent(self, batch: Batch) -> None:
        """Charge a batch."""
        self._used += _cost(batch)
        if not self.has_room:  # only a full window tests the link
            self._growth = self._size

    def committed(self, batch: Batch, seconds: float) -> None:
        """Refund a batch that was sent this long ago."""
        cost = _cost(batch)
        self._used -= cost
        self._fastest = min(self._fastest, seconds)
        if seconds > self._fastest + _QUEUEING:
            self._size = max(self._size - cost // 2, _MIN_BYTES)
        elif self._growth > 0:
            self._growth -= cost
            self._size = min(self._size + cost // 2, _MAX_BYTES)


def _cost(batch: Batch) -> int:
    return len(batch.data) + batch.length * _MESSAGE_BYTES


class Drain:
    """It may be replaced at any time, because the intake drops what it has already."""

    def __init__(self, spool: Spool, send: Send) -> None:
        self._spool = spool
        self._backlog = spool.backlog
        self._send = send
        self._window = Window()
        self._in_flight: deque[tuple[Batch, float]] = deque()
        self._progressed = asyncio.Event()
        self._task = watched(asyncio.create_task(self._run()))

    def committed(self, position: SpoolPosition) -> None:
        """The cluster has everything up to this message."""
        in_flight = self._in_flight
        while in_flight and in_flight[0][0].last <= position.sequence:
            batch, sent_at = in_flight.popleft()
            self._window.committed(batch, time.monotonic() - sent_at)
            self._backlog.remove(batch)
        if in_flight:
            self._backlog.set_oldest(in_flight[0][0])
        self._progressed.set()
        self._spool.advanced()

    def stop(self) -> None:
        """Send nothing more."""
        self._task.cancel()

    async def _run(self) -> None:
        sent = self._backlog.forwarded
        try:
            while True:
                for batch in await self._backlog.read(sent):
                    while not self._may_send(batch):
                        self._progressed.clear()
                        await self._progressed.wait()
                    self._send_batch(batch)
                    sent = batch.last
        except Exception as error:
            self._spool.on_fatal(error)

    def _may_send(self, batch: Batch) -> bool:
        """The intake can check the order only of consecutive numbers in one stream."""
        if not self._in_flight:
            return True
        previous = self._in_flight[-1][0]
        return self._window.has_room and (previous.stream, previous.last + 1) == (batch.stream, batch.first)

    def _send_batch(self, batch: Batch) -> None:
        if is_oldest := not self._in_flight:
            self._backlog.set_oldest(batch)
        self._in_flight.append((batch, time.monotonic()))
        self._window.sent(batch)
        self._send(
            SpoolPosition(batch.stream, batch.first, self._backlog.booted_at_ms(batch), is_oldest), batch
        )
