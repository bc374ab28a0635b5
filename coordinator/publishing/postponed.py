"""Publishes that wait until their pending routes fit in a record, or until their quota is loaded.

They are unacknowledged meanwhile (I1). A client's later publishes queue behind them (I3); other clients go on (I10).
"""

import asyncio
import logging
from collections.abc import Callable
from typing import NamedTuple

from coordinator.allowance import StartupAllowance
from coordinator.subscriptions.pending_routes import PendingRoutes
from sluicemq.contracts.link.port import InboundMessage, Result

log = logging.getLogger(__name__)

RETRY_SECONDS = 0.25
"""How often a waiting publish checks whether its routes fit; probes prune them once a second."""
_ROUTER_BEHIND = Result("MQTT_MAX_HELD_BYTES of publishes already wait for the router; check that it runs")
_STILL_LOADING = Result(
    "MQTT_MAX_HELD_BYTES of publishes already wait while this node loads the retained or delayed messages"
)


class _Queue(NamedTuple):
    messages: list[InboundMessage]
    rejection: Result
    """For a publish that has no room to wait. It names what the head waits for."""


class PostponedPublishes:
    """One queue for each connection that waits."""

    def __init__(self, routes: PendingRoutes, retry: Callable[[InboundMessage], None]) -> None:
        """`retry` gets the head of a queue once its wait is over, and must pass it to `resume_or_add`."""
        self._routes = routes
        self._retry = retry
        self._loop = asyncio.get_running_loop()
        self.queues: dict[str, _Queue] = {}

    def wait_for_router(self, message: InboundMessage, is_ready: Callable[[], bool]) -> None:
        """Begin a queue with a publish whose routes do not fit; or reject it."""
        if not self.queues:
            log.warning(
                "A publish on %r matches too many new subscriptions; it waits until the router has loaded them",
                message.topic[:80],
                extra={"client": message.client_id, "topic": message.topic},
            )
        self._begin(message, is_ready, _ROUTER_BEHIND)

    def wait_for_quota(self, message: InboundMessage, allowance: StartupAllowance) -> None:
        """The same until its quota is loaded."""
        self._begin(message, lambda: not allowance.is_loading, _STILL_LOADING)

    def resume_or_add(self, message: InboundMessage) -> list[InboundMessage]:
        """Remove and return the queue that begins with this publish, or add or reject a later publish."""
        queue = self.queues[message.connection_id]
        if queue.messages[0] is message:
            return self.queues.pop(message.connection_id).messages
        if self._postpone(message):
            queue.messages.append(message)
        else:
            message.settle(queue.rejection)
        return []

    def _begin(self, message: InboundMessage, is_ready: Callable[[], bool], rejection: Result) -> None:
        if self._postpone(message):
            self.queues[message.connection_id] = _Queue([message], rejection)
            self._loop.call_later(RETRY_SECONDS, self._check, message, is_ready)
        else:
            message.settle(rejection)

    def _postpone(self, message: InboundMessage) -> bool:
        if message.waiting_since is None:
            message.waiting_since = self._routes.positions
        return message.postpone()

    def _check(self, message: InboundMessage, is_ready: Callable[[], bool]) -> None:
        if message.is_withdrawn() or is_ready():
            self._retry(message)
        else:
            self._loop.call_later(RETRY_SECONDS, self._check, message, is_ready)
