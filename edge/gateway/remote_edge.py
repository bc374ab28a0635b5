"""`sluicemq gateway --role edge`: an edge that reaches a coordinator through its own Kafka topics."""

from __future__ import annotations

import asyncio
import uuid
from collections.abc import Callable
from contextlib import AsyncExitStack

from contracts.link.leases import ClusterInfo, LeaseExpired
from contracts.record_sizes import LARGEST_RECORD_BYTES
from edge.gateway.context import EdgeContext
from edge.gateway.errors import DuplicateNodeError, GatewayError, LeaseExpiredError
from edge.gateway.gateway import Edge
from edge.gateway.link.downlinks import open_downlinks
from edge.gateway.link.lease import Lease
from edge.gateway.link.remote import RemoteLink, Superseded
from edge.gateway.link.tuning import consumer_settings, producer_settings
from edge.gateway.settings.config import GatewayConfig
from kafkaio.appender import Appender
from kafkaio.preflight import check_access
from kafkaio.role_topics import create_edge_topics
from telemetry.counters import Counters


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
        self.config, self.counters, self._boot = config, Counters(), uuid.uuid4().hex
        kafka, topics, node = config.connection, config.topics, config.node
        downlinks = [topic.name for topic in topics.of_edge(node) if topic.name != topics.uplink(node)]
        check_access(kafka, read=downlinks, write=[topics.uplink(node)])
        create_edge_topics(kafka, topics, node)
        self._messages, self._control = open_downlinks(
            kafka, topics, node, downlinks, consumer_settings(kafka)
        )
        self._appender = Appender(kafka, on_fatal, LARGEST_RECORD_BYTES, producer_settings(kafka))
        self._link = RemoteLink(topics, node, self._boot, self._appender, self._control)
        self._shutdown = AsyncExitStack()
        if on_fatal is not None:
            self._link.listen(Superseded, lambda _: on_fatal(self._duplicate("another edge")))
            expired = f"The cluster heard nothing from this edge for {config.lease:g} s and has released its sessions"
            self._link.listen(LeaseExpired, lambda _: on_fatal(LeaseExpiredError(expired)))

    async def start(self) -> tuple[str, int]:
        """Wait for a coordinator, then listen. Returns and raises as `Edge.listen`, and raises `GatewayError`."""
        lease = Lease(self._link, self.config.lease)
        self._control.start()
        self._shutdown.push_async_callback(asyncio.to_thread, self._control.stop)
        self._shutdown.callback(self._appender.close)
        self._shutdown.callback(lease.release)
        cluster = await lease.acquire()
        self._check(cluster)
        context = EdgeContext(
            self.config,
            self._boot,
            self.counters,
            self._link,
            self._messages,
            self._control,
            cluster.has_store,
        )
        self.edge = Edge(context, {"link": lease.failure}, None)
        self._shutdown.push_async_callback(self.edge.stop)
        await self.edge.prepare()
        return await self.edge.listen()

    async def stop(self) -> None:
        """Disconnect the clients and return the lease."""
        await self._shutdown.aclose()

    def _check(self, cluster: ClusterInfo) -> None:
        if cluster.is_node_id_taken:
            raise self._duplicate("a gateway or coordinator")
        if (size := self.config.max_packet_size) > cluster.max_packet_size:
            raise GatewayError(
                f"NETTY_MAX_PAYLOAD_SIZE={size} exceeds the cluster's limit of {cluster.max_packet_size}. Lower it, "
                f"or run `sluicemq topics repair --max-packet-size {size}` and restart the coordinators."
            )

    def _duplicate(self, other: str) -> DuplicateNodeError:
        return DuplicateNodeError(
            f"Node id {self.config.node} is in use by {other}. Give each node its own id with --node or TB_SERVICE_ID."
        )
