"""What a remote edge knows of the router. It sends no periodic probes, so it asks its coordinator."""

from __future__ import annotations

import time
from collections.abc import Callable

from contracts.link.monitoring import CoordinatorStatus, GetCoordinatorStatus
from contracts.link.port import Link
from contracts.link.publishing import AwaitRouter, RouterAnswered
from edge.gateway.link.clock import QUERY_ROUND_TRIPS
from sluicemq.kafka.timeouts import RoundTrip
from telemetry.announcements import announce
from telemetry.health import Failure
from telemetry.node.event_loop import Periodic

INTERVAL = 10.0  # seconds; a query and its answer take about 600 bytes with Kafka's framing
UNANSWERED_SECONDS = 30.0  # longer than a coordinator's failover


class RemoteStatus:
    """Polls with at most one query outstanding, and announces ROUTED."""

    def __init__(
        self, node: str, link: Link, kafka: RoundTrip, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self.coordinator: str | None = None
        """The node that answered last."""
        self._node, self._link, self._kafka, self._clock = node, link, kafka, clock
        self._failure: Failure | None = Failure("the router has not answered a probe yet")
        self._asked_at: float | None = None
        self._polling = Periodic(INTERVAL, self._ask)

    def start(self) -> None:
        """Start polling."""
        self._polling.start()
        self._link.ask(AwaitRouter(), self._routed)

    def stop(self) -> None:
        """Stop polling."""
        self._polling.stop()

    def router_failure(self) -> Failure | None:
        """Why messages are not being routed, as the coordinator reports it, or None."""
        asked_at = self._asked_at
        limit = self._kafka.limit(UNANSWERED_SECONDS, QUERY_ROUND_TRIPS)
        if asked_at is not None and (waited := self._clock() - asked_at) > limit:
            return Failure("the router's state is unknown: no coordinator answers", time.time() - waited)
        return self._failure

    def _ask(self) -> None:
        if self._asked_at is None:
            self._asked_at = self._clock()
            self._link.ask(GetCoordinatorStatus(), self._answered)

    def _answered(self, status: CoordinatorStatus) -> None:
        self._asked_at, self.coordinator = None, status.node
        self._failure = None if status.router_failure is None else Failure(status.router_failure)

    def _routed(self, _: RouterAnswered) -> None:
        self._failure = None
        announce("ROUTED", {"node": self._node})
