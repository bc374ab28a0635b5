"""The facade of the session owner and the share dispatcher, which share one view of the live nodes."""

import asyncio
import logging
import threading
import time
from collections.abc import Mapping

from coordinator.context import CoordinatorContext
from coordinator.forwarding.service import ForwardingService
from coordinator.publishing.service import PublishingService
from coordinator.sessions.fences import Fences
from coordinator.sessions.liveness import Liveness
from coordinator.sessions.node_id import await_sole_use, check_not_leased
from coordinator.sessions.owner import Owner
from coordinator.sessions.presence_publications import PresencePublications
from coordinator.sessions.returns.reader import QueueReader
from coordinator.sessions.returns.scheduler import ReturnScheduler
from coordinator.sessions.transactions import Transactions
from coordinator.sessions.will_publications import WillPublications
from coordinator.shares.dispatcher import Dispatcher
from coordinator.subscriptions.service import SubscriptionService
from sluicemq.contracts.consumer_groups import sessions_group
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import START_SECONDS
from sluicemq.kafka_io.groups.members import GroupDescriber, await_committed

log = logging.getLogger(__name__)

_APPLY_SECONDS = 5.0  # includes taking over the partitions of a gateway that stops at the same time
_JOIN_ROUND_TRIPS = 40  # to connect, for a rebalance's two rounds, and to see the result


class SessionsService:
    """Create it in the event loop."""

    def __init__(
        self,
        context: CoordinatorContext,
        subscriptions: SubscriptionService,
        publishing: PublishingService,
        forwarding: ForwardingService,
    ) -> None:
        """Raises `KafkaNotReadyError`."""
        kafka = context.kafka
        topics = context.topics
        self._context = context
        self._group = sessions_group(topics.prefix)
        self._stopping = threading.Event()
        self._leases = context.leases
        self._describer = GroupDescriber(kafka, self._group, topics.session_requests)
        self.liveness = Liveness(self._describer, self._leases, context.me)
        self._backlogs = forwarding.open_backlogs()
        reader = QueueReader(context, self._backlogs, self._stopping.is_set)
        returns = ReturnScheduler(reader, subscriptions.groups)
        publisher = publishing.batch_publisher(self._stopping.is_set)
        wills = WillPublications(publisher)
        presence = PresencePublications(context, publishing.route_headers(self._stopping.is_set))
        transactions = Transactions(context, wills, presence)
        fences = Fences(kafka, topics, self._leases)
        self.owner = Owner(context, self.liveness, transactions, fences, subscriptions.tombstones, returns)
        self.dispatcher = Dispatcher(
            context, subscriptions, forwarding.open_backlogs(), self.liveness.responsive
        )

    async def claim_node_id(self) -> None:
        """Call it once, before `start` and before anything is written in this node's name.

        Raises:
            DuplicateNodeError: A running node has the same id.
            KafkaNotReadyError: Kafka does not answer.
        """
        self._leases.start()
        await self._await_sole_use()
        await check_not_leased(self._leases, self._context.node)

    async def start(self) -> None:
        """Join the consumer groups; the node may accept clients afterwards. Raises as `claim_node_id` does."""
        self.owner.worker.start()
        self.dispatcher.worker.start()
        self.liveness.start()
        began_at = time.monotonic()
        while not await asyncio.to_thread(self.liveness.joined.wait, 1.0):
            if time.monotonic() - began_at > self._context.round_trip.limit(START_SECONDS, _JOIN_ROUND_TRIPS):
                raise KafkaNotReadyError(
                    f"Cannot join the consumer group {self._group} at {self._context.kafka}. "
                    "Check that all brokers are reachable, and that they allow SLUICEMQ_SESSION_TIMEOUT_SEC."
                )
        await self._await_sole_use()  # another node may have started at the same time

    async def await_applied(self, offsets: Mapping[int, int]) -> None:
        """Wait some seconds at most until the owners have applied the events at these offsets, by partition."""
        context = self._context
        topic = self._context.topics.session_requests
        seconds = context.round_trip.limit(_APPLY_SECONDS, _JOIN_ROUND_TRIPS)
        if not await asyncio.to_thread(await_committed, context.kafka, self._group, topic, offsets, seconds):
            log.warning(
                "Stopping before all wills and presence are published; the next session owner will do that"
            )

    async def stop(self) -> None:
        """Leave the groups. Call it once this node's last session event is durable."""
        self.owner.worker.stopping.set()
        self._stopping.set()
        if self._backlogs is not None:
            self._backlogs.cancel()
        stops = (self._stop_owner, self.dispatcher.stop, self._stop_liveness)
        await asyncio.gather(*(asyncio.to_thread(stop) for stop in stops))

    async def _await_sole_use(self) -> None:
        context = self._context
        await await_sole_use(self._describer, context.me, context.config.session_timeout)

    def _stop_owner(self) -> None:
        self.owner.stop()
        if self._backlogs is not None:
            self._backlogs.close()

    def _stop_liveness(self) -> None:
        self.liveness.stop()
        self._leases.stop()
        self._describer.close()
