"""A remote edge's membership of the cluster. While it holds the lease, its clients keep their sessions."""

import asyncio
import logging
import time

from edge.gateway.link.clock import QUERY_ROUND_TRIPS, ClusterClock
from edge.gateway.link.remote import RemoteLink
from sluicemq.contracts.cluster_version import VERSION, mismatch
from sluicemq.contracts.link.leases import (
    LONGEST_HEARTBEAT_SECONDS,
    ClusterInfo,
    Heartbeat,
    Join,
    LeaseRenewed,
    Leave,
    OtherVersion,
)
from sluicemq.kafka_config.timeouts import RoundTrip
from sluicemq.telemetry.health import Failure

log = logging.getLogger(__name__)

_HEARTBEATS = 6  # per lease
_OVERDUE = 15.0  # seconds without an answer; longer than a coordinator's failover
_WAITING = "Waiting for a coordinator; run `sluicemq coordinator` or `sluicemq gateway` near Kafka"


class Lease:
    """Takes, renews and returns the lease."""

    def __init__(self, link: RemoteLink, seconds: float, clock: ClusterClock, kafka: RoundTrip) -> None:
        self.clock = clock
        self._link = link
        self._seconds = seconds
        self._kafka = kafka
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._asked_at: float | None = None
        self.refusal: str | None = None
        """Why a cluster of another version does not serve this edge, until it does."""
        link.listen(LeaseRenewed, self._renewed)
        link.listen(OtherVersion, self._refused)

    async def acquire(self) -> ClusterInfo:
        """Join the cluster, waiting for a coordinator for as long as it takes."""
        self._link.send(Join(round(self._seconds * 1_000), VERSION))
        self._beat()
        while not self._link.served.is_set():
            try:
                await asyncio.wait_for(self._link.served.wait(), _OVERDUE)
            except TimeoutError:
                log.warning("%s", self.refusal or _WAITING)
        self.refusal = None
        self._asked_at = None  # heartbeats from before the first epoch get no answer
        return await self.clock.synchronize(self._link)

    def stop(self) -> None:
        """Stop renewing."""
        if self._timer is not None:
            self._timer.cancel()
        self._asked_at = None

    def release(self) -> None:
        """Leave the cluster. It must be the incarnation's last write."""
        self.stop()
        self._link.send(Leave())

    def failure(self) -> Failure | None:
        """Why the link does not work, if it does not; a `sluicemq.telemetry.health.Check`."""
        if self.refusal is not None:
            return Failure(self.refusal)
        asked_at = self._asked_at
        if asked_at is None or time.monotonic() - asked_at < self._kafka.limit(_OVERDUE, QUERY_ROUND_TRIPS):
            return None
        if self._link.stalled_for > _OVERDUE / 2:
            return Failure("Kafka does not acknowledge the uplink; check the network")
        return Failure("no coordinator answers; messages wait in the uplink topic")

    def _beat(self) -> None:
        self._timer = self._loop.call_later(
            min(self._seconds / _HEARTBEATS, LONGEST_HEARTBEAT_SECONDS), self._beat
        )
        if self._asked_at is None:
            self._asked_at = time.monotonic()
        elif self._link.stalled_for > _OVERDUE:
            return  # one is in the producer's queue already
        self._link.send(Heartbeat())

    def _refused(self, event: OtherVersion) -> None:
        if self.refusal != (refusal := mismatch(event.version)):
            log.error("Cannot join the cluster. %s", refusal)
        self.refusal = refusal

    def _renewed(self, _: LeaseRenewed) -> None:
        self._asked_at = None
        if self.clock.is_due:
            self.clock.synchronize(self._link)
