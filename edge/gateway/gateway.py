"""The edge role, assembled in dependency order. It is the same with either link."""

import asyncio
from contextlib import AsyncExitStack
from functools import partial

from edge.gateway.admission.admission import ConnectAdmission
from edge.gateway.connection_events import ConnectionEvents
from edge.gateway.connections.connection import Connection, Outbox
from edge.gateway.connections.departures import Departures
from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.connections.unsent import UnsentBudget
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.pipeline import DeliveryPipeline
from edge.gateway.limits.rate import Rate
from edge.gateway.limits.tenant_rates import TenantRates
from edge.gateway.listeners.listeners import Listeners
from edge.gateway.matching.local import LocalSubscriptions
from edge.gateway.monitoring.client_events import ClientEvents
from edge.gateway.monitoring.service import Monitoring
from edge.gateway.publish.pipeline import PublishPipeline
from edge.gateway.sessions.service import Sessions
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.gateway.subscriptions.node_subscriptions import NodeSubscriptions
from edge.gateway.subscriptions.queue_barrier import QueueBarrier
from edge.gateway.subscriptions.retained.service import RetainedDelivery
from edge.gateway.tracing.tracing import Tracing
from edge.mqtt.events import ConnectReceived
from sluicemq.contracts.link.leases import LeaseExpired
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.telemetry.announcements import announce
from sluicemq.telemetry.disk_reserve import DiskReserve
from sluicemq.telemetry.node.indicators import Indicators, admission_indicators, quota_indicators
from sluicemq.telemetry.stall_watchdog import StallWatchdog, freeze_limit
lazy from edge.gateway.access.access import Access, open_access
lazy from edge.gateway.access.retried_access import RetriedAccess


class Edge:
    """Terminates MQTT. Create it in the event loop, then call `prepare` and `listen`."""

    def __init__(
        self, context: EdgeContext, link_indicators: Indicators, coordinator: Indicators | None
    ) -> None:
        """Connect the components.

        Args:
            context: The node's identity and link.
            link_indicators: Further checks and gauges.
            coordinator: The indicators of a coordinator in this process.

        Raises:
            CertificateFilesError: A TLS listener has no usable certificate.
            IdentityError: An authentication setting is wrong, or the identity database does not answer.
        """
        self.context = context
        config = context.config
        link = context.link
        counters = context.counters
        local: LocalSubscriptions[Connection] = LocalSubscriptions()
        offsets = DeduplicationOffsets()
        events = SessionEvents(link, config.batch_delay)
        registry = self.connections = ConnectionRegistry()
        tracing = self._tracing = Tracing(config.node, config.topics, link)
        # A remote edge that resumes after a freeze is fenced, so it need not drop its clients as a precaution.
        watchdog = self._watchdog = StallWatchdog(
            None if link.is_remote else freeze_limit(config.session_timeout),
            stalled_for=lambda: link.stalled_for,
        )

        reserve = DiskReserve(config.disk_folder, config.disk_reserve_mib) if config.disk_folder else None
        publishing = PublishPipeline(context, offsets.published, tracing, events, watchdog, reserve)
        retained = RetainedDelivery(link, local, counters, publishing.probes.request, offsets.published)
        barrier = QueueBarrier(link, offsets, publishing.probes.request)
        self.subscribing = NodeSubscriptions(
            context, local, offsets, registry, events, watchdog, retained, barrier
        )
        self.delivery = DeliveryPipeline(
            context,
            local,
            offsets,
            tracing,
            registry,
            events,
            self.subscribing,
            retained.order,
            barrier,
            publishing.probe_answered,
        )
        self.sessions = Sessions(
            context, registry, events, watchdog, self.subscribing, self.delivery.sessions
        )
        link.listen(LeaseExpired, lambda _: self.sessions.clients.fence_all())
        self._access = self._open_access()

        admission = ConnectAdmission(counters, Rate(config.connection_windows), round_trip(config.connection))
        clients = ClientEvents(context)
        handler = ConnectionEvents(
            context,
            watchdog,
            admission,
            self._access,
            self.sessions.clients,
            self.sessions.drain,
            publishing,
            self.subscribing,
            retained,
            self.delivery,
            clients,
        )
        budget = UnsentBudget(config.max_total_unsent_bytes, counters)
        connect = partial(
            Connection,
            handler,
            config.mqtt_limits,
            Outbox(context.counters, Departures(self.sessions.unwritten_ends)),
            config.max_unsent_bytes,
            tracing,
            budget,
        )
        self.listeners = Listeners(
            config,
            connect,
            counters,
            admission,
            config.max_packet_size,
            config.address_rates,
            config.connect_timeout,
        )
        drain = self.sessions.drain
        link_indicators |= admission_indicators(counters, admission.state)
        link_indicators |= quota_indicators(counters, subscription=self.subscribing.quota.usage)
        link_indicators |= Indicators(
            counters,
            components={"disk": reserve.failure} if reserve else {},
            dependencies={"drain": drain.failure},
            status={"drain_rate": lambda: drain.rate},
            collectors=[self.listeners.expiries],
        )
        self.monitoring = Monitoring(
            context, clients, local, publishing, self.listeners, self._access, link_indicators, coordinator
        )
        self.indicators = self.monitoring.indicators

    async def prepare(self) -> None:
        """Remove what an earlier incarnation has left, and begin to read messages."""
        self.start_reading()
        await self.subscribing.remove_leftovers()

    def start_reading(self) -> None:
        """The part of `prepare` that is needed only once in a process."""
        self.context.messages.start()
        self._tracing.start()

    async def listen(self) -> tuple[str, int]:
        """Accept clients, and print LISTENING. Returns the TCP listener's host and port.

        Raises:
            DatabaseUnavailableError: The identity database does not answer.
            OSError: An address is unavailable; it is in `filename`.
        """
        if self._access is not None:
            await self._access.start(self.context.link)
        announce("LISTENING", {"node": self.context.config.node} | await self.listeners.open())
        self.monitoring.start()
        return self.listeners.tcp

    async def stop(self) -> None:
        """Disconnect the clients and pass their last records to the link, which the caller flushes."""
        self.listeners.close()
        async with AsyncExitStack() as later:  # in reverse order, even if one fails
            later.push_async_callback(asyncio.to_thread, self.context.messages.stop)
            later.callback(self._tracing.stop)
            later.callback(self.subscribing.stop)
            later.push_async_callback(self.delivery.stop)
            later.callback(self.monitoring.stop)
            later.callback(self._watchdog.stop)  # any earlier, and a slow stop would count as a freeze
            later.push_async_callback(self.sessions.stop)
            if self._access is not None:
                await self._access.close()

    def _open_access(self) -> Access | RetriedAccess | None:
        """None if all clients are accepted; the identity libraries are then never loaded."""
        config = self.context.config
        if not config.checks_clients:
            return None
        tenant_rates = TenantRates(self.context.link)

        def accept(connection: Connection, event: ConnectReceived) -> None:
            if connection.mount is not None:
                connection.tenant_rate = tenant_rates.of(connection.mount.name)
                connection.combine_rates()
            self.sessions.clients.connect(connection, event)

        url = None if config.database is None else config.database.get_secret_value()
        arguments = (
            self.context.counters,
            config.connect_timeout,
            accept,
            self.subscribing.drop_unauthorized,
        )
        if url is not None and self.context.spool is not None and not url.startswith("sqlite"):
            return RetriedAccess(url, *arguments)
        return open_access(url, *arguments)
