"""A listening port with checks before MQTT: connection limit, PROXY header, address rate and TLS handshake.

It accepts sockets itself. The event loop's server would read each at once, also past a PROXY header, hides failed
handshakes, and with uvloop accepts only one socket per iteration.
"""

import asyncio
import errno
import logging
import os
import socket
import time
from collections import OrderedDict
from collections.abc import Callable, Sequence

from edge.gateway.admission.admission import ConnectAdmission
from edge.gateway.connections.connection import Connection
from edge.gateway.listeners.accepted_socket import AcceptedSocket, Guards
from edge.gateway.listeners.addresses import forwarded_origin, is_in
from edge.gateway.listeners.websocket import WebSocket
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_MAX_ACCEPTS = 400  # per loop iteration: about 10 ms
_UNAVAILABLE_ADDRESS = (
    errno.EAFNOSUPPORT,
    errno.EADDRNOTAVAIL,
)  # the host name has an IPv6 address that this machine lacks
_ERROR_PAUSE = 1.0  # seconds until the next try when the process has no descriptor left

Shell = Callable[[], tuple[Connection, asyncio.Protocol]]
"""Creates a connection and the protocol for its transport."""


class GuardedPort:
    """Accepts every socket at once, so that no queue forms in the kernel, and passes it to the node's admission."""

    def __init__(
        self,
        guards: Guards,
        shell: Shell,
        counters: Counters,
        admission: ConnectAdmission,
        make_room: Callable[[], bool],
    ) -> None:
        """`make_room` returns whether the process can spare a descriptor for one more client."""
        self.guards = guards
        self.loop = asyncio.get_running_loop()
        self._shell = shell
        self._counters = counters
        self._admission = admission
        self._make_room = make_room
        self._sockets: list[socket.socket] = []
        self._unread: OrderedDict[AcceptedSocket, None] = OrderedDict()
        self._opening: OrderedDict[AcceptedSocket, float] = OrderedDict()
        """When each handshake began."""
        self._connections: set[Connection] = set()
        self._resuming: asyncio.TimerHandle | None = None

    @property
    def connections(self) -> int:
        """The open sockets, including those that wait or are being checked."""
        return len(self._connections) + len(self._unread)

    @property
    def oldest_unread(self) -> AcceptedSocket | None:
        """The oldest of the sockets that are silent or wait for their turn."""
        return next(iter(self._unread), None)

    async def open(self, host: str, port: int, backlog: int) -> tuple[str, int]:
        """Listen, and return the first bound address. Raises `OSError`."""
        flags = socket.AI_PASSIVE
        last_error = OSError(errno.EADDRNOTAVAIL, os.strerror(errno.EADDRNOTAVAIL))
        found = await self.loop.getaddrinfo(host or None, port, type=socket.SOCK_STREAM, flags=flags)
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
        """Stop accepting, and close the sockets that wait or are being checked. Established connections stay."""
        self._stop_listening()
        if self._resuming:
            self._resuming.cancel()
        for opened in self._sockets:
            opened.close()
        self._sockets.clear()
        for accepted in list(self._unread):
            self._admission.turn_away(accepted)
        for accepted in self._opening:
            accepted.cancel()

    def close_overdue(self) -> bool:
        """Close the oldest socket that has not begun or finished its handshake for long; False if there is none."""
        before = time.monotonic() - self.guards.yields_after
        if (unread := self.oldest_unread) is not None and unread.spoke_at < before:
            self._admission.turn_away(unread)
            return True
        if self._opening and next(iter(self._opening.values())) < before:
            self._counters.connects_turned_away += 1
            self._opening.popitem(last=False)[0].cancel()
            return True
        return False

    # from accepted sockets

    def is_within_rate(self, address: object) -> bool:
        """See `Port`. The client of a trusted HTTP proxy is checked at its upgrade request."""
        return is_in(self.guards.http_proxies, address) or self._spend_rate(address)

    def _admit_forwarded(self, connection: Connection, peer: tuple[str, int], headers: Sequence[str]) -> bool:
        if not is_in(self.guards.http_proxies, peer):
            return True
        connection.origin = forwarded_origin(self.guards.http_proxies, peer, headers)
        return self._spend_rate(connection.origin)

    def _spend_rate(self, address: object) -> bool:
        rates = self.guards.rates
        if rates is None or not isinstance(address, tuple) or rates.admit(str(address[0]), self.loop.time()):
            return True
        self._counters.connections_over_rate += 1
        log.info("Rejected a connection from %s: its connection rate is exceeded", address[0])
        return False

    def spoke(self, accepted: AcceptedSocket) -> None:
        """See `Port`."""
        self._admission.add(accepted)

    def discard(self, accepted: AcceptedSocket) -> None:
        """See `Port`."""
        del self._unread[accepted]

    def create_connection(self, accepted: AcceptedSocket) -> tuple[Connection, asyncio.Protocol]:
        """See `Port`."""
        connection, protocol = self._shell()
        connection.left = self.closed
        if self.guards.http_proxies and isinstance(protocol, WebSocket):
            protocol.admit_forwarded = self._admit_forwarded
        del self._unread[accepted]
        self._opening[accepted] = time.monotonic()
        self._connections.add(connection)
        return connection, protocol

    def handed_over(self, accepted: AcceptedSocket) -> None:
        """See `Port`."""
        self._opening.pop(accepted, None)

    def handshake_failed(self, address: object, error: Exception) -> None:
        """See `Port`."""
        self._counters.failed_handshakes += 1
        log.info("closed a connection from %s before MQTT: %s", address, str(error) or "timed out")

    def closed(self, connection: Connection) -> None:
        """See `Port`."""
        self._connections.discard(connection)
        self._admission.handshake_ended(connection)

    # accepting

    def _listen(self) -> None:
        self._resuming = None
        for opened in self._sockets:
            self.loop.add_reader(opened, self._accept, opened)

    def _stop_listening(self) -> None:
        for opened in self._sockets:
            self.loop.remove_reader(opened)

    def _accept(self, opened: socket.socket) -> None:
        for _ in range(_MAX_ACCEPTS):
            try:
                client, address = opened.accept()
            except BlockingIOError, InterruptedError, ConnectionAbortedError:
                return
            except OSError as error:  # out of descriptors or memory; an immediate retry would spin
                remedy = "; raise the hard limit (ulimit -Hn)" if error.errno == errno.EMFILE else ""
                log.warning("cannot accept connections: %s%s", error.strerror, remedy)
                self._stop_listening()
                self._resuming = self._resuming or self.loop.call_later(_ERROR_PAUSE, self._listen)
                return
            if self._is_allowed(address):
                accepted = AcceptedSocket(self, client, address)
                self._unread[accepted] = None
                accepted.read_start()
            else:
                client.close()

    def _is_allowed(self, address: object) -> bool:
        maximum = self.guards.max_connections
        if maximum and self.connections >= maximum and not self.close_overdue():
            self._counters.connections_over_limit += 1
            log.info("Rejected a connection from %s: the limit of %d is reached", address, maximum)
            return False
        return (self.guards.is_proxied or self.is_within_rate(address)) and self._make_room()
