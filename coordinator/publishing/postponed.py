"""Publishes whose pending routes do not fit in a record, waiting until the router's table has enough of them.

So do those that wait for a starting coordinator to load their quota.
They are unacknowledged meanwhile (I1). A client's later publishes queue behind them (I3); other clients go on (I10).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from functools import partial

from contracts.link.port import InboundMessage
from contracts.link.publishing import ROUTER_BEHIND
from coordinator.subscriptions.pending_routes import PendingRoutes

log = logging.getLogger(__name__)

RETRY_SECONDS = 0.25
"""How often a waiting publish checks whether its routes fit; probes prune them once a second."""


class PostponedPublishes:
    """One queue for each connection that waits."""

    def __init__(self, routes: PendingRoutes, retry: Callable[[InboundMessage], None]) -> None:
        """`retry` gets the head of a queue once its routes fit, and must pass it to `resume_or_add`."""
        self._routes, self._retry = routes, retry
        self._loop = asyncio.get_running_loop()
        self.queues: dict[str, list[InboundMessage]] = {}

    def add(self, message: InboundMessage, room: int = 0) -> None:
        """Queue or reject a publish. The head of a queue waits until its routes take at most `room` bytes."""
        if not self.queues:
            log.warning(
                "A publish on %r matches too many new subscriptions; it waits until the router has loaded them",
                message.topic[:80],
                extra={"client": message.client_id, "topic": message.topic},
            )
        self.add_until(message, partial(self._routes.fits, message.topic, message.qos, room))

    def add_until(self, message: InboundMessage, is_ready: Callable[[], bool]) -> None:
        """The same for any condition."""
        if not message.postpone():
            message.settle(ROUTER_BEHIND)
            return
        if message.connection_id not in self.queues:
            self._loop.call_later(RETRY_SECONDS, self._check, message, is_ready)
        self.queues.setdefault(message.connection_id, []).append(message)

    def resume_or_add(self, message: InboundMessage) -> list[InboundMessage]:
        """Remove and return the queue that begins with this publish, or add a later publish to it."""
        if self.queues[message.connection_id][0] is message:
            return self.queues.pop(message.connection_id)
        self.add(message)
        return []

    def _check(self, message: InboundMessage, is_ready: Callable[[], bool]) -> None:
        if message.is_withdrawn() or is_ready():
            self._retry(message)
        else:
            self._loop.call_later(RETRY_SECONDS, self._check, message, is_ready)
