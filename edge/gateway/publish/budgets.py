"""Bounds the memory of unsettled publishes, per client and in total (I1, I10).

Within the budgets, publishes wait for as long as Kafka takes. A client that exceeds one is not read until Kafka catches
up. If Kafka stalls, reading resumes so that PINGREQ is answered: further QoS 0 is then dropped, and QoS 1 and 2 may use
up to twice the budget.
"""

import asyncio
from collections.abc import Callable

from edge.gateway.connections.connection import Connection
from edge.gateway.publish.pending import PendingPublish
from sluicemq.kafka_config.timeouts import RoundTrip

_CLIENT_SHARE = 16  # one client may use a 16th of the total budget
_STALL = 2.0  # seconds without a settled publish: one each for the barrier and the append
_RECHECK = 1.0  # seconds between checks of a paused client


class Budgets:
    """One for each node."""

    def __init__(self, max_bytes: int, round_trip: RoundTrip, is_held: Callable[[Connection], bool]) -> None:
        """`is_held` tells whether a paused client has to wait for the router too."""
        self._is_held = is_held
        self._round_trip = round_trip
        self._max_total = max_bytes
        self._max_client = max_bytes // _CLIENT_SHARE
        self._held = 0
        self._paused: set[Connection] = set()
        self._loop = asyncio.get_running_loop()
        self._progress_at = self._loop.time()

    @property
    def held_bytes(self) -> int:
        """Bytes that wait for Kafka."""
        return self._held

    def charge(self, message: PendingPublish) -> bool:
        """Account for a new publish; False if it must be dropped instead."""
        connection = message.connection
        size = message.size
        if not self._held:  # Idle time is not a stall.
            self._progress_at = self._loop.time()
        if self._held + size > self._max_total or connection.held_bytes + size > self._max_client:
            if message.qos == 0 and self._is_stalled:
                return False
            self.pause(connection)
        self._held += size
        connection.held_bytes += size
        return True

    def refund(self, message: PendingPublish) -> None:
        """Account for a settled publish."""
        self._progress_at = self._loop.time()
        self._held -= message.size
        message.connection.held_bytes -= message.size
        if self._paused:
            self.resume_paused()

    def pause(self, connection: Connection) -> None:
        """Stop reading a client until `resume_paused` finds room for it."""
        if connection not in self._paused:
            connection.pause_reading()
            self._paused.add(connection)
            self._loop.call_later(_RECHECK, self._resume_if_stalled, connection)

    def resume_paused(self) -> None:
        """Read the paused clients again, as far as there is room."""
        if self._held >= self._max_total // 2:
            return
        for connection in list(self._paused):
            if connection.held_bytes <= self._max_client // 2 and not self._is_held(connection):
                self._resume(connection)

    @property
    def _is_stalled(self) -> bool:
        return self._loop.time() - self._progress_at > self._round_trip.limit(_STALL)

    def _resume_if_stalled(self, connection: Connection) -> None:
        if connection not in self._paused:
            return
        has_room = connection.held_bytes < 2 * self._max_client and self._held < 2 * self._max_total
        if self._is_stalled and has_room and not self._is_held(connection):
            self._resume(connection)
        else:
            self._loop.call_later(_RECHECK, self._resume_if_stalled, connection)

    def _resume(self, connection: Connection) -> None:
        self._paused.discard(connection)
        connection.resume_reading()
