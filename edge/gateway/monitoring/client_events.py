"""Counts and logs connects and disconnects, and publishes them under `$SYS`."""

import logging
from collections import deque

from edge.gateway.connections.connection import Connection
from edge.gateway.context import EdgeContext
from edge.gateway.monitoring.client_details import ClientDetails, reason_name
from edge.mqtt.events import ConnectionEnded
from edge.mqtt.states import State
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import TopicError
from sluicemq.formats.topics import validate_topic
from sluicemq.kafka_io.batching import Batcher
from sluicemq.telemetry.node.system_topics import SystemPublisher

log = logging.getLogger(__name__)

_BATCH_SECONDS = 0.1  # a batch costs one barrier and one append per partition, whatever its size
MAX_UNSETTLED_BYTES = 64 << 20
"""Further events are dropped. Enough for about 100,000 clients that disconnect at once."""


class ClientEvents:
    """Follows the accepted connections of one edge."""

    def __init__(self, context: EdgeContext) -> None:
        self.peak_connections = 0
        self._node = context.config.node
        self._is_enabled = context.config.sys_client_events
        self._counters = context.counters
        self._publisher = SystemPublisher(self._node, context.link.publish, retain=False)
        self._clients: dict[Connection, ClientDetails] = {}
        self._events: deque[tuple[str, bytes]] = deque()
        self._batcher = Batcher(self.flush)

    @property
    def connections(self) -> int:
        """The number of connected clients."""
        return len(self._clients)

    def connected(self, connection: Connection) -> None:
        """A client was accepted."""
        handle = connection.handle
        if handle is None or connection.core.state is not State.CONNECTED:
            return
        client = self._clients[connection] = ClientDetails(
            connection.client_id,
            connection.user_name,
            connection.host,
            connection.core.version,
            connection.keep_alive,
            handle.clean_start,
            handle.expiry,
            epoch_ms(),
        )
        self.peak_connections = max(self.peak_connections, len(self._clients))
        name = client.client_id
        log.info("Client %r connected from %s", name[:80], client.address, extra={"client": name})
        if self._is_enabled:
            self._add(client.topic(self._node, "connected"), client.connected())

    def ended(self, connection: Connection, event: ConnectionEnded) -> None:
        """A connection has ended. One that was never accepted is ignored."""
        if (client := self._clients.pop(connection, None)) is None:
            return
        name = client.client_id
        reason = event.reason_code
        log.info("Client %r disconnected: %s", name[:80], reason_name(reason), extra={"client": name})
        if self._is_enabled:
            self._add(client.topic(self._node, "disconnected"), client.disconnected(reason, epoch_ms()))

    def flush(self) -> None:
        """Publish the waiting events."""
        self._batcher.begin_now(_BATCH_SECONDS)
        while self._events:
            topic, payload = self._events.popleft()
            if self._publisher.unsettled_bytes < MAX_UNSETTLED_BYTES:
                self._publisher.publish(topic, payload)
            else:
                self._counters.dropped_publishes += 1

    def _add(self, topic: str, payload: bytes) -> None:
        try:
            validate_topic(topic)
        except TopicError:
            return  # the client id is too long for a topic
        self._events.append((topic, payload))
        self._batcher.add()
