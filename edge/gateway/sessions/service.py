"""The facade of the sessions package."""

from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.persistent_sessions import PersistentSessions
from edge.gateway.sessions.answers import Answers
from edge.gateway.sessions.changes import Changes
from edge.gateway.sessions.clients import Clients
from edge.gateway.sessions.drain import Drain
from edge.gateway.sessions.provisional.clients import SpoolingClients
from edge.gateway.subscriptions.node_subscriptions import NodeSubscriptions
from sluicemq.telemetry.stall_watchdog import StallWatchdog

_STOP_TIMEOUT = 5.0  # seconds for the connections' last writes to reach Kafka


class Sessions:
    """Pass authenticated CONNECTs and connection ends to `clients`."""

    def __init__(
        self,
        context: EdgeContext,
        registry: ConnectionRegistry,
        events: SessionEvents,
        watchdog: StallWatchdog,
        subscribing: NodeSubscriptions,
        delivery: PersistentSessions,
    ) -> None:
        parts = context, registry, events, delivery
        self.clients = (
            Clients(*parts)
            if context.spool is None
            else SpoolingClients(*parts, context.spool, subscribing.holds_any)
        )
        self._events = events
        self.drain = Drain(registry, self.clients.send_away)
        self._answers = Answers(
            context, self.clients, self.drain, Changes(context.link, registry, subscribing), registry
        )
        watchdog.on_frozen(self.clients.fence_all)

    def unwritten_ends(self) -> int:
        """The number of the `AwaitedEnds`; a spooling edge has none."""
        return self.clients.awaited_ends.unwritten if isinstance(self.clients, Clients) else 0

    async def stop(self, timeout: float = _STOP_TIMEOUT) -> None:  # noqa: ASYNC109 - it continues afterwards
        """Disconnect all clients and pass their last events to the link, which the caller flushes."""
        self.drain.change(0)
        await self.clients.close(timeout)
        self._answers.stop()
        self._events.flush()

    async def awaited_offsets(self) -> dict[int, int]:
        """After `stop`: by partition of the owners' log, the offset of the last of this node's `AwaitedEnds`."""
        return (
            await self.clients.awaited_ends.last_offsets(_STOP_TIMEOUT)
            if isinstance(self.clients, Clients)
            else {}
        )
