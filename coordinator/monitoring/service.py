"""Assembles a coordinator's indicators, and serves the monitoring of its edges."""

import asyncio
from collections.abc import Callable, Mapping, Sequence

from coordinator.context import CoordinatorContext
from coordinator.monitoring.broker_topics import BrokerTopics
from coordinator.monitoring.checks import KafkaCheck, StoreCheck
from coordinator.monitoring.node_list import LiveNodes, NodeList
from coordinator.monitoring.router_status import router_failure, router_indicators
from coordinator.monitoring.tenant_updates import TenantUpdates
from coordinator.monitoring.trace_switches import TraceSwitches
from coordinator.publishing.service import PublishingService
from coordinator.retained.service import RetainedService
from coordinator.subscriptions.service import SubscriptionService
from sluicemq.configuration.cluster_settings import reported_settings
from sluicemq.contracts.link.monitoring import CoordinatorStatus, GetCoordinatorStatus
from sluicemq.contracts.state_record import COORDINATOR
from sluicemq.kafka_io import OFFSET_BEGINNING
from sluicemq.kafka_io.batches import Batch
from sluicemq.telemetry.health import CachedCheck, Check
from sluicemq.telemetry.node.indicators import Indicators, ReadQuotas, quota_indicators, round_trip_indicators
from sluicemq.telemetry.node.status_reporter import StatusReporter


class MonitoringService:
    """Writes status reports only in a process without an edge; an edge includes `indicators` in its own."""

    def __init__(
        self,
        context: CoordinatorContext,
        subscriptions: SubscriptionService,
        retained: RetainedService,
        publishing: PublishingService,
        live_nodes: LiveNodes,
        coordinators: LiveNodes,
        sessions: Callable[[], int],
        session_quotas: ReadQuotas,
        essential_topics: Sequence[str],
        checks: Mapping[str, Check],
        store_id: Callable[[], str | None],
    ) -> None:
        """`essential_topics` must be available for readiness; `checks` are those of the other components."""
        config = context.config
        counters = context.counters
        services = context.services
        self._context = context
        self._probing = publishing.probing
        settings = reported_settings(config)
        kafka_check = KafkaCheck(context.kafka, context.topic_cache, essential_topics, context.stalled_for)
        self.indicators = router_indicators(
            counters, publishing.probing, publishing.router_view
        ) | Indicators(
            counters,
            components={"kafka": kafka_check, **checks},
            dependencies=self._store_checks(),
            gauges={
                "retained_messages": lambda: len(retained.view),
                "kafka_unacknowledged_records": context.unacknowledged,
                "fresh_routes": lambda: len(subscriptions.pending),
                "remote_edges": lambda: sum(peer.is_remote for peer in services.peers.values()),
            },
            status={
                "share_strategies": self._share_strategies,
                "sessions": sessions,
                "settings": lambda: settings,
                "store_id": store_id,
            },
        )
        self.indicators |= round_trip_indicators(counters, lambda: context.round_trip.seconds)
        self.indicators |= quota_indicators(
            counters, retained=retained.quota.usage, delayed=publishing.quota.usage, session=session_quotas
        )
        self._reporter = StatusReporter(
            config,
            context.me[1],
            COORDINATOR,
            self.indicators,
            append=context.logs.append,
            publish=publishing.publish,
            stalled_for=context.stalled_for,
        )
        self._node_list = NodeList(
            context.node, config.sys_interval, services, live_nodes, publishing.publish
        )
        self._broker_topics = BrokerTopics(
            context.node, config.sys_interval, live_nodes, coordinators, retained.view, publishing.publish
        )
        self._switches = TraceSwitches(services, counters)
        self._tenant_updates = TenantUpdates(
            context.tenants, services, lambda: bool(retained.view.tenant_messages)
        )
        services.on_query(GetCoordinatorStatus, lambda _peer, _query, answer: answer(self.status()))

    def start(self) -> None:
        """Start reporting, and resume the traces that are still active."""
        context = self._context
        context.reader.follow(context.topics.traces, {0: OFFSET_BEGINNING}, self._switches.take)
        context.reader.follow(context.topics.states, {0: context.tenants_offset}, self._take_states)
        self._node_list.start()
        self._broker_topics.start()
        if not self._context.has_edge:
            self._reporter.start()

    async def stop(self) -> None:
        """Write the final reports; the caller flushes the appenders."""
        self._node_list.stop()
        self._broker_topics.stop()
        self._reporter.stop()
        topics = self._context.topics
        await asyncio.to_thread(self._context.reader.unfollow, topics.traces, topics.states)

    def _take_states(self, batch: Batch) -> None:
        self._context.check_rules(batch)
        self._tenant_updates.take(batch)
        if self._context.config.sys_interval:
            self._broker_topics.take(batch)

    def _store_checks(self) -> dict[str, Check]:
        context = self._context
        if not (url := context.config.store):
            return {}
        return {
            "store": CachedCheck(
                StoreCheck(url, context.topics.prefix, context.kafka, context.topics.persisted),
                limit=lambda seconds: context.round_trip.limit(seconds, 12),  # it may read a record
            )
        }

    def _share_strategies(self) -> dict[str, str]:
        strategies = self._context.config.strategies
        return {"": strategies.default.value} | {
            name: strategy.value for name, strategy in strategies.by_name.items()
        }

    def status(self) -> CoordinatorStatus:
        """What remote edges learn about the router."""
        failure = router_failure(self._probing)
        return CoordinatorStatus(self._context.node, failure.reason if failure else None)
