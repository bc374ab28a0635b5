"""Dispatches a connection's delivery events to its feed."""

from __future__ import annotations

from typing import Generic, Protocol, TypeVar

from edge.gateway.connections.connection import Connection
from edge.mqtt.events import DeliveryCompleted, DeliveryReceived


class SessionFeed(Protocol):
    """Delivers to one connection of a persistent session."""

    def completed(self, event: DeliveryCompleted) -> None:
        """Handle the end of a delivery."""

    def received(self, event: DeliveryReceived) -> None:
        """Handle PUBREC."""

    def pump(self) -> None:
        """Send as much as the window allows."""


FeedT = TypeVar("FeedT", bound=SessionFeed)


class Feeds(Generic[FeedT]):
    """The feeds of one client type."""

    def __init__(self) -> None:
        self._feeds: dict[Connection, FeedT] = {}

    def completed(self, connection: Connection, event: DeliveryCompleted) -> None:
        """Handle the end of any delivery."""
        if (feed := self._feeds.get(connection)) is not None:
            feed.completed(event)

    def received(self, connection: Connection, event: DeliveryReceived) -> None:
        """Handle PUBREC."""
        if (feed := self._feeds.get(connection)) is not None:
            feed.received(event)

    def pump(self, connection: Connection) -> None:
        """Send as much as the window allows."""
        if (feed := self._feeds.get(connection)) is not None:
            feed.pump()
