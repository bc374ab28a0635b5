"""Connects the node's downlinks and its APPLICATIONs' topics to its clients."""

from collections.abc import Callable

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.applications.applications import Applications
from edge.gateway.delivery.clean_queues import CleanQueues
from edge.gateway.delivery.devices.devices import Devices
from edge.gateway.delivery.devices.streams import Streams
from edge.gateway.delivery.fanout import Fanout
from edge.gateway.delivery.persistent_sessions import PersistentSessions
from edge.gateway.delivery.read_ahead import DeliveryMemory
from edge.gateway.delivery.value_waits import ValueWaits
from edge.gateway.limits.client_rates import open_rates
from edge.gateway.matching.local import LocalSubscriptions
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.gateway.subscriptions.node_subscriptions import NodeSubscriptions
from edge.gateway.subscriptions.queue_barrier import QueueBarrier
from edge.gateway.subscriptions.retained.order import LiveOrder
from edge.gateway.tracing.tracing import Tracing
from sluicemq.contracts.probe_record import ProbeAnswer


class DeliveryPipeline:
    """Delivery begins when `context.messages` starts."""

    def __init__(
        self,
        context: EdgeContext,
        local: LocalSubscriptions[Connection],
        deduplication: DeduplicationOffsets,
        tracing: Tracing,
        registry: ConnectionRegistry,
        session_events: SessionEvents,
        subscribing: NodeSubscriptions,
        order: LiveOrder[Connection],
        barrier: QueueBarrier,
        probe_answered: Callable[[ProbeAnswer], None],
    ) -> None:
        config = context.config
        counters = context.counters
        fanout = Fanout(
            local,
            deduplication,
            counters,
            probe_answered,
            registry.connected,
            order,
            tracing,
            ValueWaits(barrier),
            CleanQueues(config.max_total_unsent_bytes, registry, counters).count,
        )
        memory = DeliveryMemory(config.delivery_buffer_bytes, counters)
        context.messages.follow(config.topics.downlink(config.node), fanout.take)
        context.messages.follow(config.topics.share_downlink(config.node), fanout.take)
        devices = (
            Devices(context, local, Streams(context, deduplication, tracing), session_events, memory)
            if context.has_store
            else None
        )
        if devices is not None:
            subscribing.share_claims.open_queue = devices.open_clean
        self._applications = Applications(context, local, deduplication, session_events, memory)
        self.sessions = PersistentSessions(subscribing, devices, self._applications, config.mqtt_limits)
        self.rates = open_rates(config)

    async def stop(self) -> None:
        """Stop reading the APPLICATIONs' topics."""
        await self._applications.stop()
