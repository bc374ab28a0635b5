"""The events that a connection passes to the rest of the edge."""

from typing import TYPE_CHECKING, Protocol

from edge.mqtt.events import (
    AuthReceived,
    ConnectionEnded,
    ConnectReceived,
    ReleaseReceived,
    SubscribeReceived,
    UnsubscribeReceived,
)

if TYPE_CHECKING:
    from edge.mqtt.packets import Publish


class Handler[ConnectionT](Protocol):
    """Implemented by `edge.gateway.connection_events`."""

    def about_to_read(self) -> None:
        """Called before received bytes are parsed."""

    def connect_received(self, connection: ConnectionT, event: ConnectReceived) -> None:
        """Accept or reject a CONNECT."""

    def accepted(self, connection: ConnectionT) -> None:
        """The client was accepted; no later packet has been handled yet."""

    def registered(self, connection: ConnectionT) -> None:
        """The cluster has granted the session of a client that was accepted provisionally."""

    def auth_received(self, connection: ConnectionT, event: AuthReceived) -> None:
        """Handle an AUTH."""

    def publish_received(self, connection: ConnectionT, packet: Publish) -> None:
        """Handle a PUBLISH, and confirm it once it is durable."""

    def may_drain(self, connection: ConnectionT) -> bool:
        """Whether there is memory to keep its backlog, now that its input has ended."""

    def subscribe_received(self, connection: ConnectionT, event: SubscribeReceived) -> None:
        """Handle a SUBSCRIBE, and confirm it once it is durable."""

    def unsubscribe_received(self, connection: ConnectionT, event: UnsubscribeReceived) -> None:
        """Handle an UNSUBSCRIBE, and confirm it once it is durable."""

    def release_received(self, connection: ConnectionT, event: ReleaseReceived) -> None:
        """Record a persistent session's PUBREL, then confirm."""

    def ended(self, connection: ConnectionT, event: ConnectionEnded) -> None:
        """The connection has ended; this is the last call."""
