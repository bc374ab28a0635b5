"""The coordinator role, assembled in dependency order."""

import asyncio
import time
from collections.abc import Callable, Mapping
from contextlib import AsyncExitStack

from coordinator.config import CoordinatorConfig
from coordinator.context import CoordinatorContext
from coordinator.delayed.scheduler import Scheduler
from coordinator.forwarding.service import ForwardingService
from coordinator.intake.service import Intake
from coordinator.kafka_setup import essential_topics, prepare_kafka
from coordinator.monitoring.service import MonitoringService
from coordinator.publishing.lost_offsets import UsedOffset, check_offsets
from coordinator.publishing.service import PublishingService
from coordinator.retained.service import RetainedService
from coordinator.services import Answer, Peer
from coordinator.sessions.service import SessionsService
from coordinator.settings_check import SettingsCheck
from coordinator.shares.applications.service import ApplicationShares
from coordinator.subscriptions.service import SubscriptionService
from sluicemq.contracts.link.leases import ClusterInfo, DescribeCluster, Heartbeat, LeaseRenewed
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io.clock_watch import ClockWatch
from sluicemq.telemetry.announcements import announce
from sluicemq.telemetry.background import watched

_HEAD_START = 10.0  # the most seconds that background loads wait for sessions and shares


class Coordinator:
    """Create it in the event loop. Call `start`, or its three steps around those of an edge in the same process."""

    def __init__(
        self,
        config: CoordinatorConfig,
        on_fatal: Callable[[Exception], None] | None = None,
        *,
        has_edge: bool = False,
    ) -> None:
        """Connect the components. `on_fatal` is called if the producer or a background load fails permanently.

        Raises:
            KafkaAccessError: The login failed, or an ACL is missing.
            KafkaNotReadyError: Kafka does not answer, or lacks a topic.
            StoreUrlError, StoreUnavailableError: There is no such store, or it does not answer.
        """
        context = self.context = CoordinatorContext(
            config, prepare_kafka(config), on_fatal, has_edge=has_edge
        )
        self.config = config
        self.counters = context.counters
        self._on_fatal = on_fatal
        self._clock = ClockWatch(context.kafka, context.topics)
        self._settings = SettingsCheck(context)
        subscriptions = self.subscriptions = SubscriptionService(context)
        self.forwarding = ForwardingService(context, subscriptions.groups)
        self.retained = RetainedService(context)
        publishing = self.publishing = PublishingService(context, subscriptions, self.retained)
        self.delayed = Scheduler(context, publishing.batch_publisher)
        self.application_shares = ApplicationShares(context, subscriptions)
        sessions = self.sessions = SessionsService(context, subscriptions, publishing, self.forwarding)
        self.intake = Intake(context, subscriptions, publishing)
        self.retained.reviews.is_responsible = self.intake.has_first_partition
        checks = {
            "sessions": lambda: sessions.owner.worker.failure() or publishing.fenced.failure(),
            "shares": sessions.dispatcher.worker.failure,
            "delayed": self.delayed.worker.failure,
            "application_shares": self.application_shares.failure,
            "forwarding": self.forwarding.failure,
            "intake": self.intake.worker.failure,
            "clock": self._clock.failure,
        }
        essential = essential_topics(context.topics, context.node)
        self._monitoring = MonitoringService(
            context,
            subscriptions,
            self.retained,
            publishing,
            lambda: sessions.liveness.live_nodes,
            lambda: sessions.liveness.members,
            lambda: sessions.owner.sessions,
            sessions.owner.quota_usage,
            essential,
            checks,
            lambda: self._settings.store_id,
        )
        self.indicators = self._monitoring.indicators
        context.services.on_query(DescribeCluster, self._describe)
        context.services.on_request(
            Heartbeat, lambda peer, _: peer.emit(LeaseRenewed(self._monitoring.status()))
        )

        self._shutdown = AsyncExitStack()  # runs in reverse order
        self._shutdown.callback(self._clock.stop)
        self._shutdown.callback(context.topic_cache.stop)
        self._shutdown.callback(self._settings.stop)
        self._shutdown.callback(self.forwarding.close)
        self._shutdown.push_async_callback(subscriptions.stop)
        self._shutdown.push_async_callback(sessions.stop)  # leaving that group ends this node's sessions
        self._shutdown.callback(context.appender.close)
        self._shutdown.callback(context.publish_appender.close)
        self._shutdown.push_async_callback(self._stop_writers)

    async def start(self) -> None:
        """Run without an edge, and print COORDINATING."""
        await self.load()
        await self.join()
        announce("COORDINATING", {"node": self.context.node})
        self.report()

    async def load(self, client_types: Mapping[str, str] | None = None) -> None:
        """Check the clock and the settings, read the subscription log and claim the node id.

        Args:
            client_types: The binding settings of an edge in the same process.

        Raises:
            KafkaIOError, StoreError, DuplicateNodeError: The node cannot start.
        """
        await asyncio.to_thread(self._clock.create_topic)
        await asyncio.to_thread(self._clock.check)
        self._clock.start()
        await asyncio.to_thread(self._settings.check_own, client_types or {})
        await asyncio.gather(asyncio.to_thread(self.context.topic_cache.start), self.subscriptions.load())
        await self._check_offsets(self.forwarding.used_offsets())
        await self.publishing.fence_baseline()
        self.subscriptions.start()
        await self.sessions.claim_node_id()

    async def join(self) -> None:
        """Take a share of the cluster's partitions; raises as `load` does."""
        self.publishing.start()
        self.forwarding.start()
        await self.sessions.start()
        self._shutdown.callback(watched(asyncio.create_task(self._start_in_background())).cancel)

    def report(self) -> None:
        """Begin to probe the router and to report the status."""
        self.publishing.probing.start()
        self._monitoring.start()

    async def stop(self) -> None:
        """Hand all partitions over to the other coordinators."""
        await self._shutdown.aclose()

    async def _start_in_background(self) -> None:
        """Loads compete for the interpreter, so those that a CONNECT waits for go first.

        Meanwhile, a SUBSCRIBE that needs retained messages waits at their barrier (I9).
        """
        deadline = time.monotonic() + _HEAD_START
        for worker in (self.sessions.owner.worker, self.sessions.dispatcher.worker):
            await asyncio.to_thread(worker.loaded.wait, deadline - time.monotonic())
        try:
            await self.retained.start()
            self.delayed.worker.start()  # an overdue message must replace no newer value
            await self.publishing.count_delayed()
            if used := self.retained.view.used_offsets():
                await self._check_offsets(used)
            self.intake.start()  # last: until now, other coordinators serve the edges better
        except Exception as error:
            if self._on_fatal is None:
                raise
            self._on_fatal(error)

    async def _stop_writers(self) -> None:
        """All at once, because each may have to wait for a poll."""
        blocking = (self.intake.stop, self.delayed.worker.stop)
        others = (self.forwarding, self.retained, self.publishing, self._monitoring)
        await asyncio.gather(*map(asyncio.to_thread, blocking), *(service.stop() for service in others))
        await self.application_shares.stop()

    async def _check_offsets(self, used: set[UsedOffset]) -> None:
        context = self.context
        skip = self.config.skip_lost_offsets
        await asyncio.to_thread(
            check_offsets, context.kafka, context.topics, context.node, used, skip_lost=skip
        )

    def _describe(self, peer: Peer, _: DescribeCluster, answer: Answer) -> None:
        is_taken = peer.node in (self.sessions.liveness.members or ())
        has_store = self.forwarding.has_store
        packet_bytes = self.context.max_packet_size
        answer(ClusterInfo(has_store, packet_bytes, is_taken, epoch_ms()))
