"""A socket from `accept` until its connection reads it: PROXY header, first bytes, and TLS handshake."""

import asyncio
import math
import select
import socket
import time
from dataclasses import dataclass
from typing import Protocol

from edge.gateway.connections.connection import Connection
from edge.gateway.limits.address_rates import AddressRates
from edge.gateway.listeners.addresses import Networks, is_in
from edge.gateway.listeners.certificates import Certificates
from edge.gateway.listeners.proxy_header import ProxyHeader, ProxyHeaderError
from edge.mqtt.errors import RemoteProtocolError
from edge.mqtt.framing import Framer
from sluicemq.formats.message_topics import MAX_PACKET_BYTES

_SHUTDOWN_TIMEOUT = 5.0  # seconds for a client to complete the TLS shutdown
_PEEK_BYTES = 65_536
_HUNG_UP = getattr(select, "POLLRDHUP", select.POLLHUP)  # only Linux has the first


@dataclass(frozen=True)
class Guards:
    """A listener's checks."""

    handshake_timeout: float
    """Seconds for the TLS handshake."""
    silence_timeout: float
    """Seconds for the PROXY header and the first byte after it."""
    is_plain: bool
    """Whether MQTT begins at once, without TLS or WebSocket."""
    certificates: Certificates | None = None
    """None without TLS."""
    is_proxied: bool = False
    """Whether a PROXY header comes first."""
    max_connections: int = 0
    """Includes connections that wait or are being checked; 0 for no limit."""
    rates: AddressRates | None = None
    """Shared by all listeners; None for no limit."""
    preferred: Networks = ()
    """The networks whose clients pass the others."""
    yields_after: float = math.inf
    """Seconds after which an unfinished handshake makes room for a new socket, at a limit."""
    http_proxies: Networks = ()
    """The networks whose `X-Forwarded-For` is trusted."""


class Port(Protocol):
    """The `GuardedPort` that has accepted a socket, and keeps track of it."""

    guards: Guards
    loop: asyncio.AbstractEventLoop

    def is_within_rate(self, address: object) -> bool:
        """Whether an address is within its rate; a rejection is counted."""

    def spoke(self, accepted: AcceptedSocket) -> None:
        """Its client has sent something, so it waits for its turn."""

    def discard(self, accepted: AcceptedSocket) -> None:
        """It was closed unread."""

    def create_connection(self, accepted: AcceptedSocket) -> tuple[Connection, asyncio.Protocol]:
        """Its turn has come."""

    def handed_over(self, accepted: AcceptedSocket) -> None:
        """Its handshake has ended, in whatever way."""

    def handshake_failed(self, address: object, error: Exception) -> None:
        """Count and log it."""

    def closed(self, connection: Connection) -> None:
        """A connection's socket is gone."""


class AcceptedSocket:
    """Implements `WaitingSocket`. Until `open`, nothing but the PROXY header is read."""

    __slots__ = ("_address", "_header", "_origin", "_port", "_socket", "_task", "_timer", "spoke_at")

    def __init__(self, port: Port, accepted: socket.socket, address: object) -> None:
        """Call `read_start` next."""
        self._port = port
        self._socket = accepted
        self._address = address
        self._header = ProxyHeader() if port.guards.is_proxied else None
        self._origin: tuple[str, int] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._task: asyncio.Task[None] | None = None
        self.spoke_at = time.monotonic()
        """When its first bytes were seen; until then, when it was accepted."""
        accepted.setblocking(False)

    def read_start(self) -> None:
        """Read the PROXY header, and wait for the first bytes after it. Then tell the port."""
        port = self._port
        try:
            if self._header is not None and not self._read_header(self._header):
                self.close()
                return
            if not self._socket.recv(1, socket.MSG_PEEK):
                raise ConnectionResetError("the client disconnected without sending anything")
        except BlockingIOError, InterruptedError:
            if self._timer is None:
                self._timer = port.loop.call_later(port.guards.silence_timeout, self._fail, TimeoutError())
                port.loop.add_reader(self._socket.fileno(), self.read_start)
        except (OSError, ProxyHeaderError) as error:
            self._fail(error)
        else:
            self._stop_watching()
            self.spoke_at = time.monotonic()
            port.spoke(self)

    def is_preferred(self) -> bool:
        """See `WaitingSocket`. With a PROXY header, the client's own address counts."""
        return is_in(self._port.guards.preferred, self._origin or self._address)

    def has_left(self) -> bool:
        """See `WaitingSocket`."""
        poll = select.poll()
        poll.register(self._socket, _HUNG_UP)
        return bool(poll.poll(0)) and not self.is_pipelined()

    def is_pipelined(self) -> bool:
        """See `WaitingSocket`. With TLS or WebSocket, a client cannot send MQTT before the server has answered."""
        if not self._port.guards.is_plain:
            return False
        framer = Framer(MAX_PACKET_BYTES)
        try:
            framer.feed(self._socket.recv(_PEEK_BYTES, socket.MSG_PEEK))
            has_connect = framer.next_frame() is not None
        except OSError, RemoteProtocolError:
            return False
        return framer.buffered > 0 if has_connect else framer.buffered == _PEEK_BYTES

    def open(self) -> Connection:
        """See `WaitingSocket`."""
        connection, protocol = self._port.create_connection(self)
        connection.origin = self._origin
        connection.is_preferred = self.is_preferred()
        if self._port.guards.is_plain:
            connection.connect_sent_at = self.spoke_at
        self._task = self._port.loop.create_task(self._hand_over(connection, protocol))
        return connection

    def close(self) -> None:
        """See `WaitingSocket`."""
        self._stop_watching()
        self._socket.close()
        self._port.discard(self)

    def cancel(self) -> None:
        """Abandon the handshake that `open` has begun."""
        if self._task is not None:
            self._port.loop.call_soon(self._task.cancel)  # after its first step, so that it cleans up

    def _read_header(self, header: ProxyHeader) -> bool:
        """Returns whether the client's address is within its rate; raises `BlockingIOError` until it is known."""
        while not header.is_complete:
            data = self._socket.recv(header.wanted)
            if not data:
                raise ConnectionResetError("the client disconnected during the PROXY header")
            header.receive(data)
        self._header = None
        self._origin = header.origin
        return self._port.is_within_rate(self._origin or self._address)

    def _stop_watching(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            self._port.loop.remove_reader(self._socket.fileno())

    def _fail(self, error: Exception) -> None:
        if self._header is not None or self._port.guards.certificates is not None:
            self._port.handshake_failed(self._address, error)
        self.close()

    async def _hand_over(self, connection: Connection, protocol: asyncio.Protocol) -> None:
        port = self._port
        has_passed = False
        try:
            if port.guards.certificates is None:
                await port.loop.connect_accepted_socket(lambda: protocol, self._socket)
            else:
                transport, _ = await port.loop.connect_accepted_socket(
                    lambda: protocol,
                    self._socket,
                    ssl=port.guards.certificates.context,
                    ssl_handshake_timeout=port.guards.handshake_timeout,
                    ssl_shutdown_timeout=_SHUTDOWN_TIMEOUT,
                )
                # The loops raise nothing for a client that has just left.
                if transport.get_extra_info("ssl_object") is None:
                    raise ConnectionResetError("the client disconnected during the TLS handshake")
            has_passed = True
        except OSError as error:  # also a timeout, and what TLS raises
            port.handshake_failed(self._address, error)
        finally:
            self._task = None
            port.handed_over(self)
            if not has_passed:
                self._socket.close()
                port.closed(connection)
