"""Assembles an edge's indicators and reports them."""

from collections.abc import Sized

from edge.gateway.access.exposure import Exposure
from edge.gateway.context import EdgeContext
from edge.gateway.listeners.listeners import Listeners
from edge.gateway.monitoring.client_events import ClientEvents
from edge.gateway.monitoring.remote_status import RemoteStatus
from edge.gateway.publish.pipeline import PublishPipeline
from sluicemq.configuration.cluster_settings import reported_settings
from sluicemq.contracts.state_record import COMBINED, EDGE, Authentication
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.telemetry.health import degraded
from sluicemq.telemetry.node.indicators import Indicators, round_trip_indicators
from sluicemq.telemetry.node.status_reporter import StatusReporter
lazy from edge.gateway.access.access import Access
lazy from edge.gateway.access.retried_access import RetriedAccess


class Monitoring:
    """Reports for the whole process, including its coordinator if it has one."""

    def __init__(
        self,
        context: EdgeContext,
        clients: ClientEvents,
        subscriptions: Sized,
        pipeline: PublishPipeline,
        listeners: Listeners,
        access: Access | RetriedAccess | None,
        link_indicators: Indicators,
        coordinator: Indicators | None,
    ) -> None:
        """`coordinator` is None on a remote edge."""
        config = context.config
        link = context.link
        self._clients = clients
        self._access = access
        self._exposure = Exposure(config, lambda: listeners.addresses, self._authentication)
        listeners.authenticates = self._exposure.authenticates
        self._remote: RemoteStatus | None = None
        if coordinator is None:
            kafka = round_trip(config.connection)
            remote = self._remote = RemoteStatus(config.node, link, kafka)
            coordinator = round_trip_indicators(context.counters, lambda: kafka.seconds) | Indicators(
                context.counters,
                dependencies={
                    "router": remote.router_failure
                    if context.spool is None
                    else degraded(remote.router_failure)
                },
                status={"coordinator": lambda: remote.coordinator},
            )
        counts = {"connections": lambda: clients.connections, "subscriptions": lambda: len(subscriptions)}
        settings = reported_settings(config)
        own = Indicators(
            context.counters,
            components={} if access is None else access.checks,
            gauges={
                **counts,
                "publishes_held_bytes": lambda: pipeline.ingress.held_bytes,
                "kafka_unacknowledged_records": lambda: link.pending,
            },
            status={
                **counts,
                "peak_connections": lambda: clients.peak_connections,
                "listeners": lambda: listeners.addresses,
                "authentication": self._authentication,
                "unauthenticated_listeners": self._exposure.check,
                "settings": lambda: settings,
            },
        )
        self.indicators = coordinator | link_indicators | own
        self._reporter = StatusReporter(
            config,
            context.incarnation,
            EDGE if link.is_remote else COMBINED,
            self.indicators,
            append=link.append,
            publish=link.publish,
            stalled_for=lambda: link.stalled_for,
        )

    def start(self) -> None:
        """Start reporting; the listeners must be open."""
        self._exposure.check()
        if self._remote is not None:
            self._remote.start()
        self._reporter.start()

    def joined(self, incarnation: str) -> None:
        """A spooling edge has begun an incarnation."""
        self._reporter.rejoined(incarnation)

    def stop(self) -> None:
        """Write the final reports. Call it after the clients have disconnected, and before the link stops."""
        if self._remote is not None:
            self._remote.stop()
        self._clients.flush()
        self._reporter.stop()

    def _authentication(self) -> Authentication:
        return Authentication() if self._access is None else self._access.in_force
