"""Watches a connection whose in-flight window is full: adapts the window to its client, and reports a standstill.

A PINGRESP lies in the socket behind every earlier message. A device that needs 25 ms for each of those would read
it 25 s late behind a full window of 1,000, and hang up. MQTT 3 has no way to ask for fewer. So the window holds what
the client acknowledges in a quarter of its keep alive. Each acknowledgement widens it, so that of a fast client doubles
in every round trip.
"""

import asyncio
import logging
from typing import Protocol

from edge.mqtt.ordered_server import OrderedServerConnection
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_PERIODS_IN_KEEP_ALIVE = 4
_SLOWEST_RATE = 20  # messages a second that any client is assumed to read
_STANDSTILL = 60.0  # seconds without an acknowledgement


class Receiver(Protocol):
    """The connection."""

    core: OrderedServerConnection
    client_id: str
    full_window: FullWindow | None

    def continue_deliveries(self) -> None:
        """Send what waits."""


def first_window(core: OrderedServerConnection) -> int:
    """The window of a client whose pace is unknown. Without a keep alive, nothing waits for a PINGRESP."""
    return core.keep_alive * _SLOWEST_RATE // _PERIODS_IN_KEEP_ALIVE or core.widest_window


class FullWindow:
    """It ends once the window has room at the end of a period, and leaves its size as it is."""

    def __init__(self, connection: Receiver, counters: Counters) -> None:
        self._connection = connection
        self._core = connection.core
        self._counters = counters
        self._least = first_window(self._core)
        self._period = min(self._core.keep_alive / _PERIODS_IN_KEEP_ALIVE or _STANDSTILL, _STANDSTILL)
        self._acknowledged = 0
        """In this period."""
        self._silent_for = 0.0
        self._timer = asyncio.get_running_loop().call_later(self._period, self._end_period)

    def acknowledged(self) -> None:
        """A delivery is complete."""
        self._acknowledged += 1
        if self._core.window < self._least + self._acknowledged <= self._core.widest_window:
            self._core.resize_window(self._least + self._acknowledged)

    def close(self) -> None:
        """Stop watching."""
        self._timer.cancel()
        self._connection.full_window = None

    def _end_period(self) -> None:
        core = self._core
        if not core.is_window_full:
            self.close()
            return
        self._timer = asyncio.get_running_loop().call_later(self._period, self._end_period)
        if self._acknowledged:
            core.resize_window(self._least + self._acknowledged)
            self._acknowledged = 0
            self._silent_for = 0.0
        elif core.window < core.widest_window:  # It may be collecting a batch before it acknowledges any.
            core.resize_window(2 * core.window)
        else:
            self._wait_in_vain()
        self._connection.continue_deliveries()

    def _wait_in_vain(self) -> None:
        was_reported = self._silent_for >= _STANDSTILL
        self._silent_for += self._period
        if self._silent_for >= _STANDSTILL and not was_reported:
            client_id = self._connection.client_id
            self._counters.deliveries_stalled += 1
            log.warning(
                "Client %r has acknowledged none of its %d messages for %.0f s; further ones wait until it does",
                client_id[:200],
                self._core.in_flight,
                self._silent_for,
                extra={"client": client_id},
            )
