"""Publishes `$SYS/brokers`. Edges do not, because the list grows with the cluster (I13)."""

import asyncio
from collections.abc import Callable

from coordinator.services import Peer, Services
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.formats.system_topics import BROKERS
from sluicemq.telemetry.node.event_loop import Periodic
from sluicemq.telemetry.node.system_topics import SystemPublisher

LiveNodes = Callable[[], frozenset[str] | None]
"""The ids of the running nodes; None while they are unknown."""
_ARRIVALS_SECONDS_PER_NODE = 0.005  # the list grows with the cluster, so more arrivals share one message


class NodeList(Periodic):
    """Publishes at the interval, and when an edge arrives."""

    def __init__(
        self,
        node: str,
        interval: float,
        services: Services,
        live_nodes: LiveNodes,
        publish: Callable[[InboundMessage], None],
    ) -> None:
        super().__init__(interval, self._publish)
        self._node = node
        self._services = services
        self._live_nodes = live_nodes
        self._publisher = SystemPublisher(node, publish, retain=True)
        self._is_due = False
        services.on_open(self._opened)

    def _opened(self, _: Peer) -> None:
        if not self._is_due:
            self._is_due = True
            delay = len(self._services.peers) * _ARRIVALS_SECONDS_PER_NODE
            asyncio.get_running_loop().call_later(delay, self._publish_arrivals)

    def _publish_arrivals(self) -> None:
        self._is_due = False
        self._publish()

    def _publish(self) -> None:
        if self.is_running and not self._publisher.unsettled_bytes:
            nodes = {self._node, *self._services.peers, *(self._live_nodes() or ())}
            self._publisher.publish(BROKERS, ",".join(sorted(nodes)).encode())
