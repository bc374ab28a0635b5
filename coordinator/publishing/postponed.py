"""Publishes whose pending routes do not fit in a record, waiting until the router's table has enough of them.

They are unacknowledged meanwhile (I1). A client's later publishes queue behind them (I3); other clients go on (I10).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import TYPE_CHECKING

from coordinator.subscriptions.pending_routes import PendingRoutes
from edge.gateway.connections.connection import Connection

if TYPE_CHECKING:
    from edge.gateway.publish.ingress import Held

log = logging.getLogger(__name__)

RETRY_SECONDS = 0.25
"""How often a waiting publish checks whether its routes fit; probes prune them once a second."""


class PostponedPublishes:
    """One queue for each client that waits."""

    def __init__(self, fresh: PendingRoutes, retry: Callable[[Held], None]) -> None:
        """Args: `retry` gets the head of a queue once its routes fit, and must lead to a call of `resume`."""
        self._fresh, self._retry = fresh, retry
        self._loop = asyncio.get_running_loop()
        self.queues: dict[Connection, list[Held]] = {}
        self.bytes = 0

    def add(self, held: Held, room: int = 0) -> None:
        """Queue a publish. If it is its client's first, it waits until its routes take at most `room` bytes."""
        if not self.queues:
            log.warning(
                "A publish on %r matches too many new subscriptions; it waits until the router has loaded them",
                held.packet.topic[:80],
                extra={"client": held.connection.client_id, "topic": held.packet.topic},
            )
        if held.connection not in self.queues:
            self._loop.call_later(RETRY_SECONDS, self._check, held, room)
        self.queues.setdefault(held.connection, []).append(held)
        self.bytes += held.size

    def resume(self, held: Held) -> list[Held]:
        """Remove and return the queue that begins with this publish; empty if it is a later one."""
        if self.queues[held.connection][0] is not held:
            return []
        queue = self.queues.pop(held.connection)
        self.bytes -= sum(one.size for one in queue)
        return queue

    def _check(self, held: Held, room: int) -> None:
        if held.connection.is_given_up or self._fresh.fits(held.packet.topic, held.packet.qos, room):
            self._retry(held)
        else:
            self._loop.call_later(RETRY_SECONDS, self._check, held, room)
