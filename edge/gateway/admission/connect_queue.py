"""Holds each CONNECT until the node has a place for it.

A connect has a place only while the cluster owes the client something: its CONNACK, its queued messages, or the answers
to its first packets. While it waits for the client or for an authentication service, it holds none.
"""

import logging
import time
from collections import OrderedDict, deque
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial
from itertools import islice

from edge.gateway.admission.limit import ConnectLimit
from edge.gateway.admission.waiting_list import BRIEF_SECONDS, WaitingList
from edge.gateway.connections.connection import Connection
from edge.gateway.limits.rate import Rate
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_PLACES_PER_CLIENT = 2  # so that a second connection can supersede one that is stuck
# What a client sends is part of its connect for so many seconds after the CONNACK, or so many reads and writes.
_FIRST_SECONDS, _FIRST_STEPS = 10.0, 32


class _Stage(Enum):
    WAITING = auto()
    CONNECTING = auto()
    """Until the CONNACK."""
    ACCEPTED = auto()
    """It may still bring its first SUBSCRIBEs and publishes."""


@dataclass(slots=True, eq=False)
class _Connect:
    connection: Connection
    client_id: str
    stage: _Stage = _Stage.WAITING
    accepted_at: float = 0.0
    steps: int = 0


class ConnectQueue:
    """The CONNECTs of one client id start in the order of their arrival (I15)."""

    def __init__(
        self, counters: Counters, limit: ConnectLimit, rate: Rate, on_change: Callable[[], None]
    ) -> None:
        """`on_change` asks for a call of `advance`."""
        self.limit = limit
        self._counters = counters
        self._rate = rate
        self._on_change = on_change
        self._waiting: OrderedDict[_Connect, Callable[[], None]] = OrderedDict()
        """What starts each, oldest first."""
        self._startable: WaitingList[_Connect] = WaitingList()
        """Those that do not wait for another connect of their client."""
        self._out_of_turn: set[_Connect] = set()
        self._places: OrderedDict[_Connect, float] = OrderedDict()
        """When each was taken, oldest first."""
        self._by_client: dict[str, deque[_Connect]] = {}
        """Those without a CONNACK, oldest first."""

    @property
    def waiting(self) -> int:
        """CONNECTs that have not started."""
        return len(self._waiting)

    @property
    def in_turn(self) -> int:
        """Of these, the ones that only need a place, and whose socket had its turn."""
        return len(self._startable) - len(self._out_of_turn)

    @property
    def in_progress(self) -> int:
        """Places taken. Packets after the CONNECT do not wait for one, so it can exceed the limit."""
        return len(self._places)

    @property
    def oldest_at(self) -> float | None:
        """Since when the oldest CONNECT has waited, by `time.monotonic`."""
        return next((connect.connection.connect_sent_at for connect in self._waiting), None)

    def submit(
        self, connection: Connection, client_id: str, start: Callable[[], None], *, is_out_of_turn: bool
    ) -> None:
        """Call `start` now or later, or close the connection."""
        connect = _Connect(connection, client_id)
        now = time.monotonic()
        connection.on_flush = partial(self._update, connect)
        self._waiting[connect] = start
        connects = self._by_client.setdefault(client_id, deque()) if client_id else deque()
        connects.append(connect)
        if len(connects) > 1:
            self._list_next(connects, now)
        elif is_out_of_turn:
            self._out_of_turn.add(connect)
            self._startable.add_overdue(connect)
        else:
            self._startable.add(connect, now)
        if len(self._startable) == 1:
            self._start_some(now, 1)

    def advance(self, now: float, most: int, longest_wait: float) -> bool:
        """Apply the time limits, and start up to `most` connects. Returns whether more could start."""
        while self._places:
            connect, taken_at = next(iter(self._places.items()))
            if now - taken_at < self.limit.longest_hold:
                break
            self._end(connect, now)
        self._startable.advance(now)
        while self._waiting:
            connect = next(iter(self._waiting))
            if now - connect.connection.connect_sent_at < longest_wait:
                break
            self._close(connect, now)
        self._start_some(now, most)
        return self._can_start(now)

    def close(self) -> None:
        """Close the waiting connections."""
        for connect in list(self._waiting):
            self._close(connect, time.monotonic())

    def _can_start(self, now: float) -> bool:
        return bool(self._startable) and len(self._places) < self.limit.places and not self._rate.wait(now)

    def _start_some(self, now: float, most: int) -> None:
        while most and self._can_start(now):
            most -= 1
            connect = self._startable.next()
            connection = connect.connection
            has_waited = now - connection.connect_sent_at > BRIEF_SECONDS
            if connection.core.state is State.CLOSED or (has_waited and _has_left(connection)):
                self._close(connect, now)
            else:
                self._start(connect, now)

    def _start(self, connect: _Connect, now: float) -> None:
        start = self._waiting.pop(connect)
        connect.stage = _Stage.CONNECTING
        self._startable.serve(connect)
        self._out_of_turn.discard(connect)
        self._rate.spend(now)
        self._places[connect] = now
        self.limit.began(len(self._places), now)
        if connect.client_id:
            self._list_next(self._by_client[connect.client_id], now)
        try:
            start()
        except Exception:  # one client must not end the queue (I10)
            log.exception("Handling the CONNECT of %r failed", connect.client_id[:80])
            connect.connection.disconnect(ReasonCode.UNSPECIFIED_ERROR)

    def _list_next(self, connects: deque[_Connect], now: float) -> None:
        """Let a client's oldest waiting CONNECT start soon, unless the client has all its places."""
        for connect in islice(connects, _PLACES_PER_CLIENT):
            if connect.stage is _Stage.WAITING:
                self._startable.add(connect, now)
                return

    def _update(self, connect: _Connect) -> None:
        """Follow a connection's progress."""
        connection = connect.connection
        now = time.monotonic()
        state = connection.core.state
        if state is State.CLOSED:
            if connect.stage is _Stage.WAITING:
                self._counters.connects_abandoned += 1
            self._end(connect, now)
            return
        if connect.stage is _Stage.WAITING:
            return
        if state is State.CONNECTED:
            if connect.stage is _Stage.CONNECTING:
                self._answered(connect, now)
                connect.stage = _Stage.ACCEPTED
                connect.accepted_at = now
            connect.steps += 1
            if connect.steps > _FIRST_STEPS or now - connect.accepted_at > _FIRST_SECONDS:
                self._end(connect, now)
                return
            self.limit.packets_waiting(id(connect), connection.core.unanswered, now)
        is_owed = _is_owed(connection)
        has_place = connect in self._places
        if is_owed and not has_place:
            self._places[connect] = now
            self._on_change()
        elif has_place and not is_owed:
            del self._places[connect]
            self._on_change()

    def _answered(self, connect: _Connect, now: float) -> None:
        """The CONNECT is over, so the client's next one may follow."""
        if connect.stage is _Stage.CONNECTING and connect in self._places:
            self.limit.finished(self._places[connect], now, has_left=_has_left(connect.connection))
        if connect.client_id:
            connects = self._by_client[connect.client_id]
            connects.remove(connect)
            if connects:
                self._list_next(connects, now)
                self._on_change()
            else:
                del self._by_client[connect.client_id]

    def _end(self, connect: _Connect, now: float) -> None:
        """Forget a connect in any stage."""
        connect.connection.on_flush = None
        if connect.stage in (_Stage.WAITING, _Stage.CONNECTING):
            self._answered(connect, now)
        self._waiting.pop(connect, None)
        self._startable.discard(connect)
        self._out_of_turn.discard(connect)
        self._places.pop(connect, None)
        self._on_change()

    def _close(self, connect: _Connect, now: float) -> None:
        self._end(connect, now)
        if _has_left(connect.connection):
            self._counters.connects_abandoned += 1
            connect.connection.disconnect(ReasonCode.SERVER_BUSY)
        else:
            connect.connection.turn_away()


def _is_owed(connection: Connection) -> bool:
    """Whether a started connect waits for the cluster."""
    core = connection.core
    if core.state is not State.CONNECTED:
        return not connection.outside_waits
    if connection.has_initial_messages:
        return core.has_room and not connection.is_congested
    return core.has_unconfirmed_changes or core.has_backlog or connection.held_bytes > 0


def _has_left(connection: Connection) -> bool:
    """Whether its client has closed after a bare CONNECT."""
    core = connection.core
    return core.state is State.CLOSED or (core.is_draining and not core.backlog_bytes)
