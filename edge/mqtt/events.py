"""Events that the core reports to the I/O layer, in order.

Treat them as immutable. They are not frozen only because that doubles the construction cost for every message.
"""

from dataclasses import dataclass
from enum import Enum

from edge.mqtt.message import OutgoingMessage
from edge.mqtt.packets import Auth, ConnAck, Connect, Publish, SubAck, Subscribe, UnsubAck, Unsubscribe
from edge.mqtt.properties import NO_PROPERTIES, Properties


class DeliveryOutcome(Enum):
    """The result of a delivery attempt."""

    SENT = "sent"
    QUEUED = "queued"
    """It is queued for the in-flight window."""
    DROPPED_TOO_LARGE = "dropped: too large"
    """It exceeds the peer's Maximum Packet Size, and counts as delivered [MQTT-3.1.2-25]."""
    DROPPED_QUEUE_FULL = "dropped: queue full"
    DROPPED_EXPIRED = "dropped: expired"
    DROPPED_DENIED = "dropped: denied"
    """The peer may not receive its topic."""
    DROPPED_CLOSED = "dropped: closed"
    """The connection is not, or no longer, open."""


@dataclass(slots=True)
class ConnectReceived:
    """Server: answer with ``accept`` or ``reject``, or with ``authenticate`` if the CONNECT names a method."""

    packet: Connect
    """The CONNECT."""


@dataclass(slots=True)
class ConnAckReceived:
    """Client: the server accepted the connection. A rejection is a ``ConnectionEnded``."""

    packet: ConnAck
    """The CONNACK."""


@dataclass(slots=True)
class PublishReceived:
    """A message arrived. At QoS 1 and 2, call ``confirm_publish`` once it is durable."""

    packet: Publish
    """The PUBLISH, with any topic alias resolved."""


@dataclass(slots=True)
class PublishDropped:
    """Server: a QoS 0 publish was dropped from a stalled backlog."""


@dataclass(slots=True)
class OversizeReceived:
    """Server: a packet exceeds the size limit; ``ConnectionEnded`` follows."""

    size: int
    """Its announced size in bytes."""


@dataclass(slots=True)
class SubscribeReceived:
    """Server: answer with ``confirm_subscribe``."""

    packet: Subscribe
    """The SUBSCRIBE."""


@dataclass(slots=True)
class SubAckReceived:
    """Client: the subscriptions were granted or rejected."""

    packet: SubAck
    """The SUBACK."""


@dataclass(slots=True)
class UnsubscribeReceived:
    """Server: answer with ``confirm_unsubscribe``."""

    packet: Unsubscribe
    """The UNSUBSCRIBE."""


@dataclass(slots=True)
class UnsubAckReceived:
    """Client: the server answered an UNSUBSCRIBE."""

    packet: UnsubAck
    """The UNSUBACK."""


@dataclass(slots=True)
class AuthReceived:
    """A step of enhanced authentication; the server answers with ``authenticate``, ``accept`` or ``reject``."""

    packet: Auth
    """The AUTH."""


@dataclass(slots=True)
class PingRespReceived:
    """Client: the server answered a PINGREQ."""


@dataclass(slots=True)
class DeliveryCompleted:
    """A QoS 1 or 2 delivery is finished and its slot in the window is free."""

    packet_id: int
    """Its packet identifier."""
    message: OutgoingMessage
    """The delivered message."""
    reason_code: int = 0
    """0x80 or higher if the peer rejected it."""


@dataclass(slots=True)
class DeliveryReceived:
    """PUBREC arrived for a delivery that the application persists. Record it, then call ``release_delivery``."""

    packet_id: int
    """Its packet identifier."""
    message: OutgoingMessage
    """The delivered message."""


@dataclass(slots=True)
class ReleaseReceived:
    """PUBREL arrived in a session that the application persists. Record it, then call ``confirm_release``."""

    packet_id: int
    """The packet identifier that becomes free."""


@dataclass(slots=True)
class DeliveryDropped:
    """A message that was queued will not be sent."""

    message: OutgoingMessage
    outcome: DeliveryOutcome


@dataclass(slots=True)
class DisconnectReceived:
    """The peer sent DISCONNECT; ``ConnectionEnded`` follows."""

    reason_code: int
    """Its reason."""
    properties: Properties = NO_PROPERTIES
    """Its properties; the Session Expiry Interval among them may replace that of CONNECT."""


@dataclass(slots=True)
class ConnectionEnded:
    """The last event, exactly once."""

    reason_code: int | None
    """None if the transport closed without a reason."""
    will_wanted: bool
    """Whether a will, if the client left one, is to be published."""


Event = (
    ConnectReceived
    | ConnAckReceived
    | PublishReceived
    | PublishDropped
    | OversizeReceived
    | SubscribeReceived
    | SubAckReceived
    | UnsubscribeReceived
    | UnsubAckReceived
    | AuthReceived
    | PingRespReceived
    | DeliveryCompleted
    | DeliveryReceived
    | ReleaseReceived
    | DeliveryDropped
    | DisconnectReceived
    | ConnectionEnded
)
"""Any event."""
