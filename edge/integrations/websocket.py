"""Carries a client's MQTT connection over WebSocket [MQTT-6.0.0-1]."""

import asyncio
from typing import cast

from websockets.client import ClientProtocol
from websockets.frames import Frame, Opcode
from websockets.protocol import State
from websockets.typing import Subprotocol
from websockets.uri import parse_uri

from edge.integrations.connection import Connection
from edge.integrations.errors import IntegrationError


class WebSocketClient(asyncio.Protocol, asyncio.Transport):
    """The protocol of the socket, and the transport of the `Connection`."""

    def __init__(self, uri: str, connection: Connection) -> None:
        super().__init__()
        self._websocket = ClientProtocol(parse_uri(uri), subprotocols=[Subprotocol("mqtt")], max_size=None)
        self._connection = connection
        self._socket: asyncio.Transport
        self._unsent = b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Send the HTTP request. The CONNECT waits for its answer."""
        self._socket = cast(asyncio.Transport, transport)
        self._websocket.send_request(self._websocket.connect())
        self._connection.connection_made(self)

    def data_received(self, data: bytes) -> None:
        """Pass on the frames' payloads."""
        self._websocket.receive_data(data)
        if error := self._websocket.handshake_exc:
            self._connection.abort(
                IntegrationError(f"{self._connection.name} has no MQTT over WebSocket: {error}")
            )
            return
        for event in self._websocket.events_received():
            if isinstance(event, Frame) and event.opcode in (Opcode.BINARY, Opcode.CONT):
                self._connection.data_received(bytes(event.data))
        self.write(b"")
        if self._websocket.close_expected():
            self._socket.close()

    def connection_lost(self, exc: Exception | None) -> None:
        """End the connection."""
        self._connection.connection_lost(exc)

    def pause_writing(self) -> None:
        """See `Connection`."""
        self._connection.pause_writing()

    def resume_writing(self) -> None:
        """See `Connection`."""
        self._connection.resume_writing()

    def write(self, data: bytes | bytearray | memoryview) -> None:
        """Send one frame, as soon as the handshake allows."""
        self._unsent += data
        if self._unsent and self._websocket.state is State.OPEN:
            self._websocket.send_binary(self._unsent)
            self._unsent = b""
        if (output := b"".join(self._websocket.data_to_send())) and not self.is_closing():
            self._socket.write(output)

    def is_closing(self) -> bool:
        """Whether the socket is."""
        return self._socket.is_closing()

    def abort(self) -> None:
        """Close the socket at once."""
        self._socket.abort()
