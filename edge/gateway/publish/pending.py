"""A publish between its connection and Kafka."""

from __future__ import annotations

from typing import Protocol

from contracts.link.port import InboundMessage, Result
from contracts.publish_record import QOS_HEADERS, RETAIN_HEADERS, property_headers
from contracts.will_record import will_header
from edge.gateway.connections.connection import Connection
from edge.gateway.publish.headers import message_properties
from edge.mqtt.packets import Publish
from edge.mqtt.properties import NO_PROPERTIES, Properties
from edge.mqtt.reason_codes import ReasonCode
from telemetry.stall_watchdog import StallWatchdog

_OVERHEAD_BYTES = 512  # approximate memory of a pending publish, without its topic, payload and properties
_PAIR_BYTES = 160  # the same for a user property


class Owner(Protocol):
    """Accounts for pending publishes."""

    watchdog: StallWatchdog

    def postpone(self, message: PendingPublish) -> bool:
        """See `InboundMessage.postpone`."""

    def settle(self, message: PendingPublish, result: Result) -> None:
        """See `InboundMessage.settle`."""


class PendingPublish(InboundMessage):
    """A client's publish or will, until it is acknowledged."""

    __slots__ = ("_owner", "connection", "is_postponed", "is_will", "packet_id", "reason", "size")

    def __init__(self, owner: Owner, connection: Connection, packet: Publish) -> None:
        # The base constructor is inlined, because this runs for every message.
        self.topic = packet.topic
        self.payload = packet.payload
        self.qos = packet.qos
        self.retain = packet.retain
        self.headers = [*connection.headers, QOS_HEADERS[packet.qos], RETAIN_HEADERS[packet.retain]]
        self.client_id = connection.client_id
        self.connection_id = connection.id
        self.exchange = packet.packet_id if packet.qos == 2 and connection.is_kept else 0
        self._owner = owner
        self.connection = connection
        self.packet_id = packet.packet_id
        """0 for QoS 0 and for wills, which are not acknowledged."""
        self.is_will = packet is connection.will
        self.is_postponed = False
        self.reason: ReasonCode | None = None
        """Of its acknowledgement; None until that may be sent."""
        self.size = len(packet.payload) + len(packet.topic) + _OVERHEAD_BYTES
        if packet.properties is not NO_PROPERTIES:
            self.headers += property_headers(message_properties(packet.properties))
            self.size += _size_of(packet.properties)
        if self.is_will:
            self.headers.append(will_header(self.connection_id))

    def is_withdrawn(self) -> bool:
        """If the session may have moved, the client resends QoS 1 and 2 (I5), and its owner publishes the will (I8)."""
        if self.packet_id or self.is_will:
            self._owner.watchdog.check()
            return self.connection.is_given_up
        return False

    def postpone(self) -> bool:
        """See `InboundMessage`."""
        return self._owner.postpone(self)

    def settle(self, result: Result) -> None:
        """See `InboundMessage`."""
        self._owner.settle(self, result)


def _size_of(properties: Properties) -> int:
    size = len(properties.content_type or "") + len(properties.response_topic or "")
    for name, value in properties.user_properties:
        size += len(name) + len(value) + _PAIR_BYTES
    return size + len(properties.correlation_data or b"")
