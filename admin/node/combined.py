"""`sluicemq gateway`: an edge and a coordinator in one process, joined by direct calls."""

import asyncio
from collections.abc import Callable
from contextlib import AsyncExitStack

from coordinator.config import CoordinatorConfig
from coordinator.coordinator import Coordinator
from coordinator.local_link import LocalLink
from edge.gateway.context import EdgeContext
from edge.gateway.gateway import Edge
from edge.gateway.link.downlinks import open_downlinks, skip_to_ends
from edge.gateway.settings.config import GatewayConfig
from sluicemq.configuration.cluster_settings import client_type_settings
from sluicemq.telemetry.node.indicators import Indicators


class Gateway:
    """Its coordinator also serves remote edges. Create it in the event loop."""

    def __init__(self, config: GatewayConfig, on_fatal: Callable[[Exception], None] | None = None) -> None:
        """Takes and raises what `Coordinator` and `Edge` do."""
        coordinator = self.coordinator = Coordinator(CoordinatorConfig.of(config), on_fatal, has_edge=True)
        self.config = config
        self.counters = coordinator.counters
        link = LocalLink(coordinator.context, coordinator.publishing)
        messages, control = open_downlinks(
            config.connection,
            config.topics,
            config.node,
            [topic.name for topic in config.topics.of_node(config.node)],
            control=coordinator.context.reader,
        )
        skip_to_ends(config.connection, messages, control)
        _, incarnation = coordinator.context.me
        context = EdgeContext(
            config, incarnation, self.counters, link, messages, control, coordinator.forwarding.has_store
        )
        self.edge = Edge(context, Indicators(self.counters), coordinator.indicators)
        self._shutdown = AsyncExitStack()  # runs in reverse order
        self._shutdown.push_async_callback(coordinator.stop)
        self._shutdown.push_async_callback(asyncio.to_thread, control.stop)
        self._shutdown.push_async_callback(self._await_owners)
        self._shutdown.push_async_callback(self.edge.stop)

    async def start(self) -> tuple[str, int]:
        """Join the cluster, then listen. Returns the TCP listener's host and port."""
        await self.coordinator.load(client_type_settings(self.config))
        await self.edge.prepare()  # before an owner can give the earlier incarnation's clients to other nodes
        self.edge.context.control.start()
        await self.coordinator.join()
        address = await self.edge.listen()
        self.coordinator.report()
        return address

    async def stop(self) -> None:
        """Disconnect the clients, then leave the cluster."""
        await self._shutdown.aclose()

    async def _await_owners(self) -> None:
        """This may be the last coordinator, so it stays until its own clients' wills and presence are published."""
        if offsets := await self.edge.sessions.awaited_offsets():
            await self.coordinator.sessions.await_applied(offsets)
