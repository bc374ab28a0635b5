"""Limits the delivery rate of one client. Excess QoS 0 messages are dropped; QoS 1 and 2 messages wait.

They wait in the same queues as for the in-flight window, so order and memory bounds are unchanged.
"""

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING

from edge.gateway.limits.rate import Rate, take

if TYPE_CHECKING:
    from edge.gateway.connections.connection import Connection


class Outflow:
    """Implements `DeliveryLimit` and `edge.mqtt.inflight.Gate`."""

    __slots__ = ("_all", "_connection", "_loop", "_reliable", "_timer", "_total")

    def __init__(
        self,
        connection: Connection,
        rates: Sequence[Rate],
        reliable: Sequence[Rate],
        total: Rate | None,
    ) -> None:
        """Create the limit.

        Args:
            connection: The receiver.
            rates: Apply to QoS 0.
            reliable: Apply to QoS 1 and 2.
            total: The node's limit. QoS 1 and 2 deliveries count towards it but do not wait for it.
        """
        self._connection = connection
        self._all = (*rates, total) if total is not None else tuple(rates)
        self._reliable = tuple(reliable)
        self._total = total
        self._timer: asyncio.TimerHandle | None = None
        self._loop = asyncio.get_running_loop()

    def take(self) -> bool:
        """Count a message that cannot wait; False if it must be dropped."""
        return take(self._all, self._loop.time())

    @property
    def is_open(self) -> bool:
        """Whether a message that can wait may be sent now. If not, a timer resumes the deliveries."""
        now = self._loop.time()
        wait = max((rate.wait(now) for rate in self._reliable), default=0.0)
        if wait and self._timer is None:
            self._timer = self._loop.call_later(wait, self._resume)
        return not wait

    def passed(self) -> None:
        """Count such a message."""
        now = self._loop.time()
        for rate in self._reliable:
            rate.spend(now)
        if self._total is not None:
            self._total.spend(now)

    def close(self) -> None:
        """Cancel the timer."""
        if self._timer is not None:
            self._timer.cancel()

    def _resume(self) -> None:
        self._timer = None
        self._connection.continue_deliveries()
