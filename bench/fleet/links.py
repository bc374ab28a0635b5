"""One network connection that carries MQTT packets, over TCP, TLS or WebSocket."""

import asyncio
import ssl
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, partial

from bench.fleet import websocket
from bench.fleet.options import Transport
from bench.load.client import Client
from sluicemq.configuration.tls import client_context

_RECORD_BYTES = 16_384
HOST = "127.0.0.1"
PREFERRED_SOURCE = "127.0.0.254"
"""The backends' address. No device has it."""


@dataclass(frozen=True)
class Listeners:
    """Where and how clients connect, on the loopback address."""

    ports: Sequence[int]
    """One for each node."""
    transport: Transport = "tcp"
    authority: str | None = None
    """The CA's PEM file, for TLS."""
    needs_login: bool = False
    round_trip: float = 0.0
    """Seconds by which a client delays all that it receives, and its first bytes."""

    @cached_property
    def tls(self) -> ssl.SSLContext | None:
        """The clients' context. They resume no TLS session."""
        return client_context(self.authority) if self.transport == "tls" else None


class Link(Client):
    """Sends a CONNECT as soon as it can, and passes on what arrives."""

    def __init__(
        self, connect: bytes, on_packet: Callable[[int, bytes], None], on_lost: Callable[[], None]
    ) -> None:
        """`on_packet` gets each packet's first byte and body. Neither callback is called after `abort`."""
        super().__init__()
        self.hand_over()
        self._connect = connect
        self._on_packet = on_packet
        self._on_lost = on_lost
        self._is_ended = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Begin, unless the client has given up meanwhile."""
        super().connection_made(transport)
        if self._is_ended:
            self.abort()
        else:
            self._begin()

    def _packets_received(self, found: list[tuple[int, bytes]]) -> None:
        for first_byte, body in found:
            if not self._is_ended:
                self._on_packet(first_byte, body)

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002 - asyncio's signature
        """Report the loss once."""
        if not self._is_ended:
            self.abort()
            self._on_lost()

    def send(self, data: bytes) -> None:
        """Send MQTT packets; they are dropped if the connection is closing."""
        self._write(data)

    def abort(self) -> None:
        """Close the socket without a DISCONNECT."""
        self._is_ended = True
        if self._transport is not None:
            self._transport.abort()
            self._transport = None

    def _begin(self) -> None:
        self._write(self._connect)

    def _write(self, data: bytes) -> None:
        if self.is_open:
            self.write(data)


class Distance(asyncio.Protocol):
    """Passes a socket's events to a link one round trip later, in order."""

    def __init__(self, link: Link, round_trip: float) -> None:
        self._link = link
        self._round_trip = round_trip
        self._events: deque[Callable[[], None]] = deque()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """TCP's handshake takes a round trip too."""
        self._delay(partial(self._link.connection_made, transport))

    def data_received(self, data: bytes) -> None:
        """Delay it."""
        self._delay(partial(self._link.data_received, data))

    def connection_lost(self, exc: Exception | None) -> None:
        """Delay it."""
        self._delay(partial(self._link.connection_lost, exc))

    def _delay(self, event: Callable[[], None]) -> None:
        self._events.append(event)
        asyncio.get_running_loop().call_later(self._round_trip, lambda: self._events.popleft()())


class TlsHandshake:
    """A handshake whose ClientHello is ready.

    Making one takes a millisecond, which a fleet's retries would not leave. So a client sends the same one again until
    a broker answers it. The broker's work is the same.
    """

    def __init__(self, context: ssl.SSLContext) -> None:
        self.received = ssl.MemoryBIO()
        self.unsent = ssl.MemoryBIO()
        self.tls = context.wrap_bio(self.received, self.unsent, server_hostname=HOST)
        with suppress(ssl.SSLWantReadError):
            self.tls.do_handshake()
        self.hello = self.unsent.read()
        self.is_answered = False


class TlsLink(Link):
    """A link that completes a TLS handshake before its CONNECT."""

    def __init__(
        self,
        handshake: TlsHandshake,
        connect: bytes,
        on_packet: Callable[[int, bytes], None],
        on_lost: Callable[[], None],
    ) -> None:
        super().__init__(connect, on_packet, on_lost)
        self._handshake = handshake
        self._is_established = False

    def data_received(self, data: bytes) -> None:
        """Continue the handshake, then decrypt."""
        handshake = self._handshake
        handshake.is_answered = True
        handshake.received.write(data)
        try:
            if not self._is_established:
                handshake.tls.do_handshake()
                self._is_established = True
                self.send(self._connect)
            while plain := handshake.tls.read(_RECORD_BYTES):
                super().data_received(plain)
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLError:
            self.connection_lost(None)

    def send(self, data: bytes) -> None:
        """Encrypt and send MQTT packets."""
        self._handshake.tls.write(data)
        self._write(self._handshake.unsent.read())

    def _begin(self) -> None:
        self._write(self._handshake.hello)


class WebSocketLink(Link):
    """A link that upgrades to WebSocket before its CONNECT."""

    _is_upgraded = False
    _unread = b""

    def data_received(self, data: bytes) -> None:
        """Read the answer to the upgrade, then frames."""
        self._unread += data
        if not self._is_upgraded:
            answer, end, rest = self._unread.partition(b"\r\n\r\n")
            if not end:
                return
            if not answer.startswith(b"HTTP/1.1 101"):
                self.connection_lost(None)
                return
            self._is_upgraded = True
            self._unread = rest
            self.send(self._connect)
        frames, self._unread = websocket.split(self._unread)
        for opcode, payload in frames:
            if opcode in (websocket.BINARY, websocket.CONTINUATION):
                super().data_received(payload)
            elif opcode == websocket.PING:
                self._write(websocket.frame(payload, websocket.PONG))
            elif opcode == websocket.CLOSE:
                self.connection_lost(None)

    def send(self, data: bytes) -> None:
        """Send MQTT packets in one frame."""
        self._write(websocket.frame(data))

    def _begin(self) -> None:
        self._write(websocket.UPGRADE)
