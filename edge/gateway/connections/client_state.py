"""What the edge's components know about the client of one connection."""

from collections import deque
from collections.abc import Callable, Collection
from typing import TYPE_CHECKING, Any, Protocol

from edge.gateway.connections.rate_limits import DeliveryLimit, RateLimit
from edge.gateway.connections.session_handle import SessionHandle
from edge.gateway.matching.value_order import ValueOrder
from sluicemq.contracts.login import NO_LOGIN
from sluicemq.contracts.will_record import Will
from sluicemq.formats.headers import Headers
from sluicemq.formats.mount_points import MountPoint, split_client_id

if TYPE_CHECKING:
    from edge.gateway.connections.held_messages import HeldMessages
    from edge.gateway.matching.history import SubscriptionHistory
    from edge.gateway.matching.move import Move
    from edge.mqtt.events import DeliveryCompleted, DeliveryReceived
    from sluicemq.identity.rules import Permissions


class SessionFeed(Protocol):
    """Delivers to one connection of a persistent session."""

    def completed(self, event: DeliveryCompleted) -> None:
        """Handle the end of a delivery. `pump` follows."""

    def received(self, event: DeliveryReceived) -> None:
        """Record a PUBREC, then release. `pump` follows."""

    def pump(self) -> None:
        """Send as much as the window allows."""

    def progress(self, end: int = 0) -> int | None:
        """The offset in the log that it has reached; None once its backlog and all before `end` are sent."""

    def has_sent(self, end: int) -> bool:
        """Whether its backlog and all messages before `end` are sent or dropped, even while they are being paced."""

    def refresh(self) -> None:
        """Have `has_sent` advance although the client gets no message."""


class ClientState:
    """The part of `Connection` that is independent of the socket."""

    __slots__ = (
        "authentication_data",
        "client_id",
        "client_rate",
        "client_type",
        "connect_sent_at",
        "feed",
        "filters",
        "handle",
        "has_lowered_qos_2",
        "has_published",
        "headers",
        "held_bytes",
        "held_messages",
        "history",
        "id",
        "incoming",
        "is_fenced",
        "is_persistent",
        "is_will_triggered",
        "keep_alive",
        "login",
        "max_subscriptions",
        "mount",
        "move",
        "outflow",
        "own_rate",
        "permissions",
        "settled",
        "tenant_rate",
        "total_rate",
        "unconfirmed",
        "user_name",
        "value_order",
        "wants_more",
        "will",
    )

    def __init__(self) -> None:
        self.id = ""
        """The connection id; empty until it requests a session."""
        self.client_id = ""
        """By which the cluster knows it; see `own_id`."""
        self.mount: MountPoint | None = None
        """Its tenant, once it is authenticated."""
        self.connect_sent_at = 0.0
        """When its CONNECT reached this node, by `time.monotonic`; it may have waited since."""
        self.headers: Headers = []
        """The headers that all its publish records begin with."""
        self.has_published = False
        self.held_bytes = 0
        """Bytes of its publishes that wait for Kafka."""
        self.unconfirmed: deque[Any] = deque()
        """Its QoS 1 and 2 publishes that wait for their acknowledgement, in order."""
        self.will: Will | None = None
        self.user_name: str | None = None
        """As in its CONNECT."""
        self.keep_alive = 0
        """From its CONNECT, in seconds."""
        self.client_type: str | None = None
        """DEVICE or APPLICATION, from its credentials; None without authentication."""
        self.login = NO_LOGIN
        """Who it has proved to be."""
        self.permissions: Permissions | None = None
        """What it may publish and subscribe to; None: everything."""
        self.filters: Collection[str] = ()
        """Those that the node holds for it."""
        self.incoming: tuple[RateLimit, ...] = ()
        """The limits on its publishes."""
        self.own_rate: RateLimit | None = None
        """The publish limit of its credentials, which replaces the node's limit per client."""
        self.max_subscriptions: int | None = None
        """The limit of its credentials, which replaces the node's."""
        self.client_rate: RateLimit | None = None
        """The node's limit on each client's publishes."""
        self.tenant_rate: RateLimit | None = None
        """The limit that its tenant's clients on this node share."""
        self.total_rate: RateLimit | None = None
        """The limit that all clients of the node share."""
        self.outflow: DeliveryLimit | None = None
        """The limit on its deliveries, if any."""
        self.authentication_data: bytes | None = None
        """The server's last enhanced authentication data, for the CONNACK."""
        self.handle: SessionHandle | None = None
        """Set once it requests a session."""
        self.is_persistent = False
        """Whether its session is persistent, so that QoS 1 and 2 messages arrive through a log."""
        self.feed: SessionFeed | None = None
        """Delivers from that log, from just before CONNACK to the end of the connection."""
        self.history: SubscriptionHistory | None = None
        """The earlier subscriptions of its persistent session, while messages may predate a change."""
        self.has_lowered_qos_2 = False
        """Whether its session's log has sent it a message at QoS 1 that was published at QoS 2."""
        self.value_order: ValueOrder | None = None
        """Set once its persistent session has had a message with RETAIN."""
        self.move: Move | None = None
        """Set if its persistent session has come from another node with subscriptions."""
        self.held_messages: HeldMessages | None = None
        """Set while a new subscription gets its retained messages, or a live message waits for others."""
        self.is_fenced = False
        """Whether its session may have moved. Its unwritten QoS 1 and 2 publishes are then withdrawn."""
        self.is_will_triggered = False
        """Whether the session owner must publish its will."""
        self.settled: Callable[[], None] | None = None
        """Called when none of its publishes waits for Kafka any more."""
        self.wants_more: Callable[[], None] | None = None
        """Called when the in-flight window or the write buffer may have room again."""

    @property
    def own_id(self) -> str:
        """The client id by which it knows itself, without its mount point."""
        return self.client_id if self.mount is None else split_client_id(self.client_id)[1]

    def combine_rates(self) -> None:
        """Update `incoming` after one of its parts has changed."""
        rates = self.own_rate or self.client_rate, self.tenant_rate, self.total_rate
        self.incoming = tuple(filter(None, rates))


def value_order_of(client: ClientState) -> ValueOrder:
    """A client's, which it gets with its first message that has RETAIN."""
    client.value_order = client.value_order or ValueOrder()
    return client.value_order
