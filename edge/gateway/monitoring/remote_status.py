"""What a remote edge knows of the router. It sends no periodic probes, so its coordinator tells it."""

import math
import time
from collections.abc import Callable

from edge.gateway.link.clock import QUERY_ROUND_TRIPS
from sluicemq.contracts.link.leases import LeaseRenewed
from sluicemq.contracts.link.monitoring import CoordinatorStatus, GetCoordinatorStatus
from sluicemq.contracts.link.port import Link
from sluicemq.contracts.link.publishing import AwaitRouter, RouterAnswered
from sluicemq.kafka_config.timeouts import RoundTrip
from sluicemq.telemetry.announcements import announce
from sluicemq.telemetry.health import Failure
from sluicemq.telemetry.node.event_loop import Periodic

INTERVAL = 10.0  # seconds; a query and its answer take about 600 bytes with Kafka's framing
_FRESH_SECONDS = 1.5 * INTERVAL  # a lease is renewed at least once in each interval
UNANSWERED_SECONDS = 30.0  # longer than a coordinator's failover


class RemoteStatus:
    """Takes the status from the lease's renewals, or else polls with one query at a time. Announces ROUTED."""

    def __init__(
        self, node: str, link: Link, kafka: RoundTrip, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self.coordinator: str | None = None
        """The node that answered last."""
        self._node = node
        self._link = link
        self._kafka = kafka
        self._clock = clock
        self._failure: Failure | None = Failure("the router has not answered a probe yet")
        self._asked_at: float | None = None
        self._renewed_at = -math.inf
        self._polling = Periodic(INTERVAL, self._ask)

    def start(self) -> None:
        """Start polling."""
        self._polling.start()
        self._link.listen(LeaseRenewed, self._renewed)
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
        is_fresh = self._clock() - self._renewed_at < _FRESH_SECONDS
        if self._asked_at is None and not is_fresh:
            self._asked_at = self._clock()
            self._link.ask(GetCoordinatorStatus(), self._answered)

    def _answered(self, status: CoordinatorStatus) -> None:
        self._asked_at = None
        self._take(status)

    def _renewed(self, renewal: LeaseRenewed) -> None:
        self._renewed_at = self._clock()
        self._take(renewal.status)

    def _take(self, status: CoordinatorStatus) -> None:
        self.coordinator = status.node
        self._failure = None if status.router_failure is None else Failure(status.router_failure)

    def _routed(self, _: RouterAnswered) -> None:
        self._failure = None
        announce("ROUTED", {"node": self._node})
