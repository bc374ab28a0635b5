"""What the edge's components know about the client of one connection."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from edge.gateway.connections.rate_limits import DeliveryLimit, RateLimit
from edge.gateway.connections.session_handle import SessionHandle
from sluicemq.formats.headers import Headers

if TYPE_CHECKING:
    from edge.mqtt.packets import Publish
    from identity.rules import Permissions


class ClientState:
    """The part of `Connection` that is independent of the socket."""

    __slots__ = (
        "authentication_data",
        "client_id",
        "client_type",
        "credentials",
        "feed_progress",
        "handle",
        "has_published",
        "headers",
        "held_bytes",
        "id",
        "incoming",
        "is_given_up",
        "is_kept",
        "is_will_left",
        "keep_alive",
        "outflow",
        "permissions",
        "settled",
        "unconfirmed",
        "user_name",
        "wants_more",
        "will",
    )

    def __init__(self) -> None:
        self.id = ""
        """The connection id; empty until it requests a session."""
        self.client_id = ""
        self.headers: Headers = []
        """The headers that all its publish records begin with."""
        self.has_published = False
        self.held_bytes = 0
        """Bytes of its publishes that wait for Kafka."""
        self.unconfirmed: deque[Any] = deque()
        """Its QoS 1 and 2 publishes that wait for their acknowledgement, in order."""
        self.will: Publish | None = None
        self.user_name: str | None = None
        """As in its CONNECT."""
        self.keep_alive = 0
        """From its CONNECT, in seconds."""
        self.client_type: str | None = None
        """DEVICE or APPLICATION, from its credentials; None without authentication."""
        self.credentials = ""
        """The provider and name that authenticated it; empty without authentication."""
        self.permissions: Permissions | None = None
        """What it may publish and subscribe to; None: everything."""
        self.incoming: tuple[RateLimit, ...] = ()
        """The limits on its publishes."""
        self.outflow: DeliveryLimit | None = None
        """The limit on its deliveries, if any."""
        self.authentication_data: bytes | None = None
        """The server's last enhanced authentication data, for the CONNACK."""
        self.handle: SessionHandle | None = None
        """Set once it requests a session."""
        self.is_kept = False
        """Whether its session is persistent, so that QoS 1 and 2 messages arrive through a log."""
        self.feed_progress: Callable[[int], int | None] | None = None
        """Given an offset in that log, the one that its feed has reached; None if the feed has passed the offset."""
        self.is_given_up = False
        """Whether its session may have moved. Its unwritten QoS 1 and 2 publishes and its will are then withdrawn."""
        self.is_will_left = False
        """Whether the session owner must publish its will."""
        self.settled: Callable[[], None] | None = None
        """Called when none of its publishes waits for Kafka any more."""
        self.wants_more: Callable[[], None] | None = None
        """Called when the in-flight window or the write buffer may have room again."""
