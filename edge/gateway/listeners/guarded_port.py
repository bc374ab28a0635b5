"""A port with checks before MQTT: connection limit, PROXY header, address rate and TLS handshake, in this order.

Each client is checked in its own task, with a timeout. The node's connection rate delays further accepts.

It accepts sockets itself, because asyncio's server would read past a PROXY header and hides failed handshakes.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import os
import socket
from collections.abc import Callable
from dataclasses import dataclass

from edge.gateway.connections.connection import Connection
from edge.gateway.limits.connection_rates import ConnectionRates
from edge.gateway.listeners.certificates import Certificates
from edge.gateway.listeners.proxy_header import ProxyHeader, ProxyHeaderError
from telemetry.counters import Counters

log = logging.getLogger(__name__)

_SHUTDOWN_TIMEOUT = 5.0  # seconds for a client to complete the TLS shutdown
_MAX_ACCEPTS = 100  # per loop iteration
_UNAVAILABLE_ADDRESS = (
    errno.EAFNOSUPPORT,
    errno.EADDRNOTAVAIL,
)  # the host name has an IPv6 address that this machine lacks
_MIN_PAUSE = 0.01  # seconds; the minimum, so that accepts are batched
_ERROR_PAUSE = 1.0  # seconds until the next try when the process has no descriptor left


@dataclass(frozen=True)
class Guards:
    """A listener's checks."""

    handshake_timeout: float
    """Seconds for all checks."""
    certificates: Certificates | None = None
    """None without TLS."""
    is_proxied: bool = False
    """Whether a PROXY header comes first."""
    max_connections: int = 0
    """Includes connections that are being checked; 0 for no limit."""
    rates: ConnectionRates | None = None
    """Shared by all listeners; None for no limit."""

    def __bool__(self) -> bool:
        return bool(self.certificates or self.is_proxied or self.max_connections or self.rates)


class GuardedPort:
    """Accepts and checks sockets. `shell` creates a connection and the protocol for its transport."""

    def __init__(
        self, guards: Guards, shell: Callable[[], tuple[Connection, asyncio.Protocol]], counters: Counters
    ) -> None:
        self._guards = guards
        self._shell = shell
        self._counters = counters
        self._loop = asyncio.get_running_loop()
        self._sockets: list[socket.socket] = []
        self._checking: set[asyncio.Task[None]] = set()
        self._connections: set[Connection] = set()
        self._resuming: asyncio.TimerHandle | None = None

    @property
    def connections(self) -> int:
        """The open sockets, including those being checked."""
        return len(self._connections)

    async def open(self, host: str, port: int, backlog: int) -> tuple[str, int]:
        """Listen, and return the first bound address. Raises `OSError`."""
        flags, last_error = socket.AI_PASSIVE, OSError(errno.EADDRNOTAVAIL, os.strerror(errno.EADDRNOTAVAIL))
        found = await self._loop.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=flags)
        for family, address in dict.fromkeys((info[0], info[4]) for info in found):
            try:
                opened = socket.create_server(address, family=family, backlog=backlog)
            except OSError as error:
                if error.errno not in _UNAVAILABLE_ADDRESS:
                    self.close()
                    raise
                last_error = error
            else:
                opened.setblocking(False)
                self._sockets.append(opened)
        if not self._sockets:
            raise last_error
        self._listen()
        name: tuple[str, int] = self._sockets[0].getsockname()[:2]
        return name

    def close(self) -> None:
        """Stop accepting and close the sockets being checked. Established connections stay."""
        self._stop_listening()
        if self._resuming:
            self._resuming.cancel()
        for opened in self._sockets:
            opened.close()
        self._sockets.clear()
        for task in self._checking:
            task.cancel()

    def _listen(self) -> None:
        self._resuming = None
        for opened in self._sockets:
            self._loop.add_reader(opened, self._accept, opened)

    def _stop_listening(self) -> None:
        for opened in self._sockets:
            self._loop.remove_reader(opened)

    def _pause(self, seconds: float) -> None:
        """Stop accepting for a while; the kernel queues new connections."""
        self._stop_listening()
        if self._resuming is None:
            self._resuming = self._loop.call_later(seconds, self._listen)

    def _accept(self, opened: socket.socket) -> None:
        rates, now = self._guards.rates, self._loop.time()
        for _ in range(_MAX_ACCEPTS):
            if rates is not None and (wait := rates.wait(now)):
                self._pause(max(wait, _MIN_PAUSE))
                return
            try:
                client, address = opened.accept()
            except (BlockingIOError, InterruptedError, ConnectionAbortedError):
                return
            except OSError as error:  # out of descriptors or memory; an immediate retry would spin
                remedy = "; raise the hard limit (ulimit -Hn)" if error.errno == errno.EMFILE else ""
                log.warning("cannot accept connections: %s%s", error.strerror, remedy)
                self._pause(_ERROR_PAUSE)
                return
            if rates is not None:
                rates.accepted(now)
            self._admit(client, address)

    def _admit(self, client: socket.socket, address: object) -> None:
        maximum = self._guards.max_connections
        if maximum and len(self._connections) >= maximum:
            self._counters.connections_over_limit += 1
            log.info("Rejected a connection from %s: the limit of %d is reached", address, maximum)
            client.close()
            return
        if not self._guards.is_proxied and not self._is_within_rate(address):
            client.close()
            return
        client.setblocking(False)
        connection, shell = self._shell()  # now, because this starts its CONNECT timeout
        self._connections.add(connection)
        connection.left = self._connections.discard
        task = self._loop.create_task(self._run_checks(client, address, connection, shell))
        self._checking.add(task)
        task.add_done_callback(self._checking.discard)

    async def _run_checks(
        self, client: socket.socket, address: object, connection: Connection, shell: asyncio.Protocol
    ) -> None:
        has_passed = False
        try:
            deadline = self._loop.time() + self._guards.handshake_timeout
            if self._guards.is_proxied:
                async with asyncio.timeout_at(deadline):
                    connection.origin = await self._read_origin(client)
                if not self._is_within_rate(connection.origin or address):
                    return
            await self._hand_over(client, shell, deadline)
            has_passed = True
        except (OSError, ProxyHeaderError) as error:  # a TimeoutError, and what TLS raises, is an OSError
            self._counters.failed_handshakes += 1
            log.info("closed a connection from %s before MQTT: %s", address, str(error) or "timed out")
        finally:
            if not has_passed:
                client.close()
                self._connections.discard(connection)

    def _is_within_rate(self, address: object) -> bool:
        """Whether an address is within its rate; a rejection is counted."""
        rates = self._guards.rates
        if rates is None or not isinstance(address, tuple):
            return True
        if rates.admit(str(address[0]), self._loop.time()):
            return True
        self._counters.connections_over_rate += 1
        log.info("Rejected a connection from %s: its connection rate is exceeded", address[0])
        return False

    async def _read_origin(self, client: socket.socket) -> tuple[str, int] | None:
        header = ProxyHeader()
        while not header.is_complete:
            data = await self._loop.sock_recv(client, header.wanted)
            if not data:
                raise ConnectionResetError("the client disconnected during the PROXY header")
            header.receive(data)
        return header.origin

    async def _hand_over(self, client: socket.socket, shell: asyncio.Protocol, deadline: float) -> None:
        certificates = self._guards.certificates
        if certificates is None:
            await self._loop.connect_accepted_socket(lambda: shell, client)
            return
        transport, _ = await self._loop.connect_accepted_socket(
            lambda: shell,
            client,
            ssl=certificates.context,
            ssl_handshake_timeout=max(deadline - self._loop.time(), 0.001),
            ssl_shutdown_timeout=_SHUTDOWN_TIMEOUT,
        )
        if (
            transport.get_extra_info("ssl_object") is None
        ):  # the loops don't raise for a client that just left
            raise ConnectionResetError("the client disconnected during the TLS handshake")
