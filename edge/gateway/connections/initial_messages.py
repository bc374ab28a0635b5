"""Keeps a client's packets behind the queued and retained messages that its CONNECT or SUBSCRIBE brings (I15).

The packets wait in the core's backlog while those messages move, however many there are. They pass when the messages
stop, because the client may be waiting for an answer before it reads or acknowledges any more.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Protocol

from edge.gateway.connections.rate_limits import DeliveryLimit
from edge.mqtt.ordered_server import OrderedServerConnection

Progress = Callable[[], int | None]
"""Returns a number that changes as some messages are sent, and None once all are."""

_TICK = 0.25  # seconds; waits are counted in ticks, so that a stall of this process does not count
_CLIENT_STALL = 2.0  # seconds without progress while the client may be waiting for an answer
_STALL = 10.0  # the same for a client that is not reading, and for Kafka or the store
_LONGEST_ACKNOWLEDGING = 30.0  # seconds; a client with hours of queued work must still be able to publish


class Recipient(Protocol):
    """The connection."""

    core: OrderedServerConnection
    keep_alive: int
    outflow: DeliveryLimit | None
    is_congested: bool
    is_backlog_full: bool

    def changed(self) -> None:
        """Schedule a flush."""


class InitialMessages:
    """Exists while a connection has such messages. Call `update` before each flush."""

    def __init__(self, connection: Recipient) -> None:
        self._connection = connection
        self._sources: deque[Progress] = deque()
        self._acknowledge: Callable[[], None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._position: int | None = None
        self._is_overdue = False
        self._stalled_for = self._acknowledging_for = self._pinged_for = 0.0

    def add(self, progress: Progress) -> None:
        """Hold the client's packets until these messages are sent too."""
        if not self._is_overdue:
            self._sources.append(progress)
            self._connection.core.hold_packets()

    def postpone(self, acknowledge: Callable[[], None]) -> bool:
        """Whether a SUBACK must wait. If so, `acknowledge` is called when it need not."""
        if self._is_overdue or self._are_sent():
            return False
        self._acknowledge = acknowledge
        return True

    def update(self) -> bool:
        """Release what need not wait any longer. False once all messages are sent."""
        core = self._connection.core
        if core.is_draining or not core.is_holding:
            self._is_overdue = True
        if self._acknowledge is not None and (self._is_overdue or self._are_sent()):
            acknowledge = self._acknowledge
            self._acknowledge = None
            acknowledge()
        if self._are_sent():
            self.close()
            return False
        if self._is_overdue:
            core.release_packets()
        elif self._timer is None and (core.has_backlog or core.has_held_pings or self._acknowledge):
            self._timer = asyncio.get_running_loop().call_later(_TICK, self._tick)
        return True

    def close(self) -> None:
        """Stop waiting."""
        if self._timer is not None:
            self._timer.cancel()
        self._connection.core.release_packets()

    def _are_sent(self) -> bool:
        while self._sources and self._sources[0]() is None:
            self._sources.popleft()
            self._position = None
        return not self._sources

    def _tick(self) -> None:
        self._timer = None
        connection = self._connection
        core = self._connection.core
        connection.changed()
        if self._are_sent():
            return
        position = self._sources[0]()
        self._stalled_for = _TICK + (self._stalled_for if position == self._position else 0)
        self._position = position
        self._acknowledging_for += _TICK if core.in_flight else 0
        self._pinged_for = self._pinged_for + _TICK if core.has_held_pings else 0

        ping_timeout = connection.keep_alive / 2 or _LONGEST_ACKNOWLEDGING
        is_stalled = self._stalled_for >= min(_CLIENT_STALL, ping_timeout)
        is_idle = is_stalled and not connection.is_congested
        if is_idle or self._pinged_for >= ping_timeout:
            core.answer_pings()
        self._is_overdue |= (
            (is_idle and core.in_flight > 0)
            or (is_stalled and connection.is_backlog_full)
            or self._stalled_for >= _STALL
            or self._acknowledging_for >= _LONGEST_ACKNOWLEDGING
            or (connection.outflow is not None and not connection.outflow.is_open)
        )
