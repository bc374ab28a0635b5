"""Keeps accepted sockets unread until the node is ready for their CONNECT.

A waiting socket costs its descriptor and about 300 bytes. Handshakes begin only for free places.
"""

import asyncio
import time
from collections import OrderedDict
from collections.abc import Callable
from copy import deepcopy
from typing import Protocol

from edge.gateway.admission.connect_queue import ConnectQueue
from edge.gateway.admission.limit import ConnectLimit
from edge.gateway.admission.waiting_list import BRIEF_SECONDS, WaitingList
from edge.gateway.connections.connection import Connection
from edge.gateway.limits.rate import Rate
from sluicemq.contracts.state_record import AdmissionState
from sluicemq.kafka_config.timeouts import RoundTrip
from sluicemq.telemetry.counters import Counters

LONGEST_WAIT = 30.0
"""Seconds after which a waiting client is closed, so that it tries again, possibly at another node."""
_PER_ITERATION = 64  # connects and handshakes that start before connected clients run again
_CLOSED_PER_ITERATION = 400  # sockets whose clients have left; as many as a port accepts
_TICK = 0.02  # seconds between checks of the time limits and the rate; at least one iteration of the loop
_HANDSHAKE_TICKS = 3  # by then the node has read and answered the first bytes, and waits for the client


class WaitingSocket(Protocol):
    """A socket whose client has sent something."""

    spoke_at: float
    """By `time.monotonic`."""

    def is_preferred(self) -> bool:
        """Whether its listener or its address is among `SLUICEMQ_PREFERRED_CLIENTS`."""

    def has_left(self) -> bool:
        """Whether the client has closed, after sending nothing that must still take effect."""

    def is_pipelined(self) -> bool:
        """Whether packets follow its CONNECT."""

    def open(self) -> Connection:
        """Begin the handshake, and then read."""

    def close(self) -> None:
        """Close it unread."""


class ConnectAdmission:
    """Shared by all listeners of a node. Create it in the event loop.

    Preferred clients have a queue and a limit of their own, so they wait only for each other.
    """

    def __init__(self, counters: Counters, rate: Rate, round_trip: RoundTrip) -> None:
        """`rate` is the operator's limit on new connections, if any; each queue has that much."""
        self._ordinary = SocketQueue(counters, rate, round_trip)
        self._preferred = SocketQueue(counters, deepcopy(rate), round_trip)

    def state(self) -> AdmissionState:
        """For status reports and metrics. The limit is that of ordinary clients."""
        ordinary = self._ordinary.state()
        preferred = self._preferred.state()
        return AdmissionState(
            waiting=ordinary.waiting + preferred.waiting,
            longest_wait_s=max(ordinary.longest_wait_s, preferred.longest_wait_s),
            in_progress=ordinary.in_progress + preferred.in_progress,
            limit=ordinary.limit,
        )

    def add(self, socket: WaitingSocket) -> None:
        """Open a socket now or later, or close it."""
        self._queue(socket.is_preferred()).add(socket)

    def connect_received(self, connection: Connection, client_id: str, start: Callable[[], None]) -> None:
        """Call `start` now or later, or close the connection."""
        self._queue(connection.is_preferred).connect_received(connection, client_id, start)

    def handshake_ended(self, connection: Connection) -> None:
        """A socket has closed."""
        self._queue(connection.is_preferred).handshake_ended(connection)

    def turn_away(self, socket: WaitingSocket) -> None:
        """Close a socket that has not been opened, whether or not it was added."""
        self._queue(socket.is_preferred()).turn_away(socket)

    def close(self) -> None:
        """Close the connections whose CONNECT is waiting. The ports close their own sockets."""
        self._ordinary.close()
        self._preferred.close()

    def _queue(self, is_preferred: bool) -> SocketQueue:
        return self._preferred if is_preferred else self._ordinary


class SocketQueue:
    """The sockets and CONNECTs that share one limit."""

    def __init__(self, counters: Counters, rate: Rate, round_trip: RoundTrip) -> None:
        """`rate` is the operator's limit on new connections, if any."""
        self._counters = counters
        self._rate = rate
        self._round_trip = round_trip
        self._loop = asyncio.get_running_loop()
        self._connects = ConnectQueue(counters, ConnectLimit(round_trip), rate, self._changed)
        self._sockets: WaitingList[WaitingSocket] = WaitingList()
        self._handshakes: OrderedDict[Connection, int] = OrderedDict()
        """Just opened, and without a CONNECT so far: the tick of each, oldest first."""
        self._ticks = 0
        self._out_of_turn: set[Connection] = set()
        self._is_scheduled = False
        self._timer: asyncio.TimerHandle | None = None

    def state(self) -> AdmissionState:
        """For status reports and metrics."""
        now = time.monotonic()
        connects = self._connects
        oldest_socket_at = next((socket.spoke_at for socket in self._sockets), now)
        return AdmissionState(
            waiting=len(self._sockets) + connects.waiting,
            longest_wait_s=round(now - min(oldest_socket_at, connects.oldest_at or now), 1),
            in_progress=connects.in_progress,
            limit=connects.limit.places,
        )

    def add(self, socket: WaitingSocket) -> None:
        """Open a socket now or later, or close it."""
        now = time.monotonic()
        if not self._sockets and self._can_open(now):
            self._handshakes[socket.open()] = self._ticks
        else:
            self._sockets.add(socket, now)
        self._keep_ticking()

    def connect_received(self, connection: Connection, client_id: str, start: Callable[[], None]) -> None:
        """Call `start` now or later, or close the connection."""
        is_out_of_turn = connection in self._out_of_turn
        connection.connect_sent_at = connection.connect_sent_at or time.monotonic()
        self.handshake_ended(connection)
        self._connects.submit(connection, client_id, start, is_out_of_turn=is_out_of_turn)
        self._changed()

    def handshake_ended(self, connection: Connection) -> None:
        """A socket has brought its CONNECT, or has closed."""
        self._out_of_turn.discard(connection)
        if self._handshakes.pop(connection, None) is not None:
            self._changed()

    def turn_away(self, socket: WaitingSocket) -> None:
        """Close a socket that has not been opened, whether or not it was added."""
        if socket.has_left():
            self._counters.connects_abandoned += 1
        else:
            self._counters.connects_turned_away += 1
        self._sockets.discard(socket)
        socket.close()

    def close(self) -> None:
        """Close the connections whose CONNECT is waiting. The ports close their own sockets."""
        self._connects.close()

    def _changed(self) -> None:
        if not self._is_scheduled and (self._sockets or self._connects.waiting):
            self._is_scheduled = True
            self._loop.call_soon(self._advance)
        self._keep_ticking()

    def _keep_ticking(self) -> None:
        connects = self._connects
        if self._timer is None and (
            self._sockets or self._handshakes or connects.waiting or connects.in_progress
        ):
            self._timer = self._loop.call_later(_TICK, self._tick, time.monotonic() + _TICK)

    def _tick(self, due_at: float) -> None:
        self._timer = None
        self._ticks += 1
        self._connects.limit.loop_delayed(time.monotonic() - due_at)
        if not self._is_scheduled:
            self._advance()
        self._keep_ticking()

    def _advance(self) -> None:
        self._is_scheduled = False
        now = time.monotonic()
        longest_wait = self._round_trip.limit(LONGEST_WAIT)
        can_start_more = self._connects.advance(now, _PER_ITERATION, longest_wait)
        self._apply_time_limits(now, longest_wait)
        self._open_some(now)
        if can_start_more or (self._sockets and self._can_open(now)):
            self._changed()

    def _apply_time_limits(self, now: float, longest_wait: float) -> None:
        while self._handshakes and self._ticks - next(iter(self._handshakes.values())) >= _HANDSHAKE_TICKS:
            self._handshakes.popitem(last=False)
        for socket in self._sockets.advance(now):
            if socket.is_pipelined():
                # Newer sockets would pass it. The queue of CONNECTs knows its client id, and keeps their order (I15).
                self._sockets.discard(socket)
                self._out_of_turn.add(socket.open())
        while (oldest := next(iter(self._sockets), None)) and now - oldest.spoke_at > longest_wait:
            self.turn_away(oldest)

    def _can_open(self, now: float) -> bool:
        """Handshakes begin only for free places, up to half the limit at a time.

        Places come free in batches, and a CONNECT that has waited for the next one has used up much of its client's
        patience.
        """
        limit = self._connects.limit.places
        queued = self._connects.in_turn
        room = min(limit - self._connects.in_progress, (limit + 1) // 2)
        return len(self._handshakes) + queued < room and not self._rate.wait(now)

    def _open_some(self, now: float) -> None:
        most = _PER_ITERATION
        most_closed = _CLOSED_PER_ITERATION
        while most and most_closed and self._sockets and self._can_open(now):
            socket = self._sockets.next()
            if now - socket.spoke_at > BRIEF_SECONDS and socket.has_left():
                most_closed -= 1
                self.turn_away(socket)
            else:
                most -= 1
                self._sockets.serve(socket)
                self._handshakes[socket.open()] = self._ticks
