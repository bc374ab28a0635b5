"""One network connection that carries MQTT packets, over TCP or TLS."""

import asyncio
import ssl
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property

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
