"""`sluicemq gateway --role edge`: an edge that reaches a coordinator through its own Kafka topics."""

import asyncio
import uuid
from collections.abc import Callable
from contextlib import AsyncExitStack

from edge.gateway.context import EdgeContext
from edge.gateway.errors import GatewayError, LeaseExpiredError
from edge.gateway.gateway import Edge
from edge.gateway.link.clock import ClusterClock
from edge.gateway.link.downlinks import skip_to_ends
from edge.gateway.link.join_checks import check_cluster, check_edge_access, duplicate_node, edge_downlinks
from edge.gateway.link.lease import Lease
from edge.gateway.link.remote import RemoteLink, Superseded
from edge.gateway.link.tuning import uplink_appender
from edge.gateway.offline.edge import SpoolingEdge
from edge.gateway.settings.config import GatewayConfig
from sluicemq.contracts.cluster_version import mismatch
from sluicemq.contracts.link.leases import LeaseExpired, OtherVersion
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io.role_topics import create_edge_topics
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.node.indicators import Indicators


class RemoteEdge:
    """One incarnation. Create it in the event loop."""

    edge: Edge
    """Available once `start` has joined the cluster."""

    def __init__(self, config: GatewayConfig, on_fatal: Callable[[Exception], None] | None = None) -> None:
        """Check the node's topics and connect. `on_fatal` is called when the incarnation cannot continue.

        Raises:
            KafkaAccessError: The login failed, or an ACL is missing.
            KafkaNotReadyError: Kafka is unreachable, or a topic is missing and cannot be created.
        """
        self.config = config
        self.counters = Counters()
        self._incarnation = uuid.uuid4().hex
        kafka = config.connection
        topics = config.topics
        node = config.node
        check_edge_access(config)
        create_edge_topics(kafka, topics, node)
        self._messages, self._control = edge_downlinks(config)
        skip_to_ends(kafka, self._messages, self._control)
        self._clock = ClusterClock(round_trip(kafka))
        self._appender = uplink_appender(kafka, on_fatal, self._clock)
        self._link = RemoteLink(topics, node, self._incarnation, self._appender, self._control, config.lease)
        self._shutdown = AsyncExitStack()
        if on_fatal is not None:
            self._link.listen(Superseded, lambda _: on_fatal(duplicate_node(config, "another edge")))
            self._link.listen(OtherVersion, lambda event: on_fatal(GatewayError(mismatch(event.version))))
            expired = f"The cluster heard nothing from this edge for {config.lease:g} s and has released its sessions"
            self._link.listen(LeaseExpired, lambda _: on_fatal(LeaseExpiredError(expired)))

    async def start(self) -> tuple[str, int]:
        """Wait for a coordinator, then listen. Returns and raises as `Edge.listen`, and raises `GatewayError`."""
        lease = Lease(self._link, self.config.lease, self._clock, round_trip(self.config.connection))
        self._control.start()
        self._shutdown.push_async_callback(asyncio.to_thread, self._control.stop)
        self._shutdown.callback(self._appender.close)
        self._shutdown.callback(lease.release)
        cluster = await lease.acquire()
        await check_cluster(self.config, cluster, self._link)
        context = EdgeContext(
            self.config,
            self._incarnation,
            self.counters,
            self._link,
            self._messages,
            self._control,
            cluster.has_store,
            clock=lease.clock,
        )
        self.edge = Edge(context, Indicators(self.counters, {"link": lease.failure}), None)
        self._shutdown.push_async_callback(self.edge.stop)
        await self.edge.prepare()
        return await self.edge.listen()

    async def stop(self) -> None:
        """Disconnect the clients and return the lease."""
        await self._shutdown.aclose()


def create_edge(
    config: GatewayConfig, on_fatal: Callable[[Exception], None] | None
) -> RemoteEdge | SpoolingEdge:
    """The edge for these settings."""
    return (
        RemoteEdge(config, on_fatal) if config.spool is None else SpoolingEdge(config, config.spool, on_fatal)
    )
