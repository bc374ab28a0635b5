"""A publish between its connection and Kafka."""

from typing import Protocol, override

from edge.gateway.connections.connection import Connection
from edge.gateway.publish.headers import message_properties
from edge.mqtt.packets import Publish
from edge.mqtt.properties import NO_PROPERTIES, content_bytes
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.link.port import InboundMessage, Result
from sluicemq.contracts.publish_record import QOS_HEADERS, RETAIN_HEADERS, property_headers
from sluicemq.contracts.retained_record import Acceptance
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.telemetry.stall_watchdog import StallWatchdog

_OVERHEAD_BYTES = 512  # approximate memory of a pending publish, without its topic, payload and properties


class Owner(Protocol):
    """Accounts for pending publishes."""

    watchdog: StallWatchdog

    def settle(self, message: PendingPublish, result: Result) -> None:
        """Handle the link's result."""


class PendingPublish(InboundMessage):
    """A client's publish, until it is acknowledged."""

    __slots__ = ("_owner", "connection", "packet_id", "reason", "size")

    def __init__(self, owner: Owner, connection: Connection, packet: Publish) -> None:
        # The base constructor is inlined, because this runs for every message.
        self.topic = packet.topic
        self.payload = packet.payload
        self.qos = packet.qos
        self.retain = packet.retain
        self.headers = [*connection.headers, QOS_HEADERS[packet.qos], RETAIN_HEADERS[packet.retain]]
        self.client_id = connection.client_id
        self.connection_id = connection.id
        self.exchange = packet.packet_id if packet.qos == 2 and connection.is_persistent else 0
        self.accepted = Acceptance(epoch_ms()) if packet.retain else None
        self._owner = owner
        self.connection = connection
        self.packet_id = packet.packet_id
        """0 for QoS 0."""
        self.reason: ReasonCode | None = None
        """The reason code of its acknowledgement; None until that may be sent."""
        self.size = len(packet.payload) + len(packet.topic) + _OVERHEAD_BYTES
        if packet.properties is not NO_PROPERTIES:
            self.headers += property_headers(message_properties(packet.properties))
            self.size += content_bytes(packet.properties)

    def is_withdrawn(self) -> bool:
        """If the session may have moved, the client resends QoS 1 and 2 (I5), and QoS 0 would be late (I3)."""
        self._owner.watchdog.check()
        return self.connection.is_fenced

    @override
    def settle(self, result: Result) -> None:
        self._owner.settle(self, result)
