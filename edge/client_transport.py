"""Connects the sans-I/O client core to an asyncio transport."""

import asyncio
from abc import ABC, abstractmethod
from typing import cast

from edge.mqtt.client import ClientConnection


class ClientProtocol(asyncio.Protocol, ABC):
    """Moves the bytes. A subclass handles the core's events, and decides when to write."""

    def __init__(self, core: ClientConnection) -> None:
        self.core = core
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None
        self.heard_at = self._loop.time()

    def drop(self) -> None:
        """Abort the connection without DISCONNECT."""
        if self._transport:
            self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Send the CONNECT."""
        self._transport = cast(asyncio.Transport, transport)
        self._write()

    def data_received(self, data: bytes) -> None:
        """Handle the broker's packets."""
        self.heard_at = self._loop.time()
        self.core.receive_data(data, self.heard_at)
        self._handle_events()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002 - asyncio's signature
        """Signal EOF to the core, whatever the cause."""
        self._transport = None
        self.core.receive_eof(self._loop.time())
        self._handle_events()

    @abstractmethod
    def _handle_events(self) -> None:
        """Called after each input."""

    def _write(self) -> None:
        if (frames := self.core.data_to_send()) and self._transport and not self._transport.is_closing():
            self._transport.write(b"".join(frames))
