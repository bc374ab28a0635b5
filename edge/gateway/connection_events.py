"""Passes each event of a connection to the component that handles it."""

from functools import partial

from edge.gateway.admission.admission import ConnectAdmission
from edge.gateway.connections.connection import Connection
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.pipeline import DeliveryPipeline
from edge.gateway.monitoring.client_events import ClientEvents
from edge.gateway.publish.pipeline import PublishPipeline
from edge.gateway.sessions.clients import Clients
from edge.gateway.sessions.drain import Drain
from edge.gateway.sessions.provisional.clients import SpoolingClients
from edge.gateway.settings.auto_subscribe import subscriptions_for
from edge.gateway.subscriptions.node_subscriptions import NodeSubscriptions
from edge.gateway.subscriptions.retained.service import RetainedDelivery
from edge.mqtt.events import (
    AuthReceived,
    ConnectionEnded,
    ConnectReceived,
    ReleaseReceived,
    SubscribeReceived,
    UnsubscribeReceived,
)
from edge.mqtt.inflight import Delivery
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.formats.headers import USER_PROPERTY_BYTES
from sluicemq.telemetry.stall_watchdog import StallWatchdog
lazy from edge.gateway.access.access import Access
lazy from edge.gateway.access.retried_access import RetriedAccess

_CONNECTION_BYTES = 4_096  # approximate memory of a connection without its backlog and will


class ConnectionEvents:
    """The `edge.gateway.connections.connection.Handler` of all connections of a gateway."""

    def __init__(
        self,
        context: EdgeContext,
        watchdog: StallWatchdog,
        admission: ConnectAdmission,
        access: Access | RetriedAccess | None,
        sessions: Clients | SpoolingClients,
        drain: Drain,
        publishing: PublishPipeline,
        subscribing: NodeSubscriptions,
        retained: RetainedDelivery,
        delivery: DeliveryPipeline,
        clients: ClientEvents,
    ) -> None:
        """`access` is None if all clients are accepted."""
        self._counters = context.counters
        self._rules = context.config.auto_subscribe
        self._watchdog = watchdog
        self._access = access
        self._sessions = sessions
        self._clients = clients
        self._publishing = publishing
        self._subscribing = subscribing
        self._drain = drain
        self._admission = admission
        self.publish_received = publishing.admission.publish
        self._rates = delivery.rates
        self._retained = retained
        self._drain_budget = context.config.max_held_bytes
        self._draining: dict[Connection, int] = {}

    def about_to_read(self) -> None:
        """After a freeze, drop the clients before reading their stale packets."""
        self._watchdog.check()

    def connect_received(self, connection: Connection, event: ConnectReceived) -> None:
        """Wait for a place."""
        if (tracer := connection.tracer) is not None:
            tracer.connect(event.packet, connection.host)
        start = partial(self._connect, connection, event)
        self._admission.connect_received(connection, event.packet.client_id, start)

    def _connect(self, connection: Connection, event: ConnectReceived) -> None:
        """Authenticate the client if required, then request its session."""
        if (reserve := self._publishing.reserve) is not None and reserve.is_used_up():
            connection.turn_away()
            return
        if self._drain.rate and event.packet.version is not ProtocolVersion.V5:
            connection.turn_away()  # it has no code for another server
            return
        if self._drain.rate:
            self._counters.refused += 1
            connection.reject(ReasonCode.USE_ANOTHER_SERVER)
            return
        connection.user_name = event.packet.user_name
        connection.keep_alive = event.packet.keep_alive
        if self._rules:
            connection.send_first(partial(self._automatic_progress, connection))
        if self._access is None:
            self._sessions.connect(connection, event)
        else:
            self._access.connect(connection, event)

    def _automatic_progress(self, connection: Connection) -> int | None:
        """None once the retained messages of its automatic subscriptions have begun (I15)."""
        is_pending = connection.core.state is not State.CONNECTED or self._retained.is_looking_up(connection)
        return 0 if is_pending else None

    def accepted(self, connection: Connection) -> None:
        """Apply rate limits and automatic subscriptions before the client's own packets."""
        if self._rates is not None:
            self._rates.accepted(connection)
        self._clients.connected(connection)
        if (tracer := connection.tracer) is not None and connection.handle is not None:
            tracer.accepted(connection, session_present=connection.handle.session_present)
        if connection.handle is None or not connection.handle.is_provisional:
            self.registered(connection)

    def registered(self, connection: Connection) -> None:
        """Add the automatic subscriptions."""
        if self._rules and connection.core.state is State.CONNECTED:
            self._subscribing.auto_subscribe(
                connection, subscriptions_for(self._rules, connection.own_id, connection.user_name)
            )

    def auth_received(self, connection: Connection, event: AuthReceived) -> None:
        """Continue an enhanced authentication."""
        if self._access is not None:
            self._access.auth_received(connection, event)

    def may_drain(self, connection: Connection) -> bool:
        """Charge a closed connection to a shared budget, because socket limits no longer bound it."""
        size = _CONNECTION_BYTES + connection.core.backlog_bytes
        if will := connection.will:
            size += will.size + USER_PROPERTY_BYTES * len(will.headers)
        self._draining[connection] = size
        self._drain_budget -= size
        return self._drain_budget >= 0

    def subscribe_received(self, connection: Connection, event: SubscribeReceived) -> None:
        """Subscribe, and confirm once that is durable."""
        self._subscribing.subscribe(connection, event)

    def unsubscribe_received(self, connection: Connection, event: UnsubscribeReceived) -> None:
        """Unsubscribe, and confirm once that is durable."""
        self._subscribing.unsubscribe(connection, event)

    def release_received(self, connection: Connection, event: ReleaseReceived) -> None:
        """Record a persistent session's PUBREL, then confirm."""
        self._publishing.release(connection, event.packet_id)

    def ended(self, connection: Connection, event: ConnectionEnded) -> None:
        """Return the connection's budgets, and end its session."""
        if (tracer := connection.tracer) is not None:
            tracer.ended(connection, connection.core, event)
        self._drain_budget += self._draining.pop(connection, 0)
        if connection.core.queued or connection.core.in_flight:
            lost = sum(map(_ends_with_connection, connection.core.session.outbound.unfinished()))
            if lost:
                self._counters.drop("dropped_disconnected", connection.client_id, lost)
        if self._rates is not None:
            self._rates.ended(connection)
        if self._access is not None:
            self._access.ended(connection)
        self._sessions.ended(connection, event)
        self._clients.ended(connection, event)


def _ends_with_connection(delivery: Delivery) -> bool:
    """Whether it is unsent, or a share group's that has no queue to return from. That has the group as its tag."""
    return not delivery.packet_id or (isinstance(delivery.message.tag, str) and not delivery.is_released)
