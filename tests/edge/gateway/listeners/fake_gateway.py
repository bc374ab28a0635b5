"""A fake gateway that accepts every client and records events, for transport tests."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, cast

from edge.gateway.admission.admission import ConnectAdmission
from edge.gateway.connections.connection import Connection, Outbox
from edge.gateway.limits.rate import Rate
from edge.gateway.listeners.listeners import Listeners
from edge.gateway.listeners.websocket import WebSocket
from edge.gateway.settings.config import GatewayConfig
from edge.mqtt.events import (
    AuthReceived,
    ConnectionEnded,
    ConnectReceived,
    ReleaseReceived,
    SubscribeReceived,
    UnsubscribeReceived,
)
from edge.mqtt.limits import ServerLimits
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.packets import Publish
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.kafka_config.timeouts import RoundTrip
from sluicemq.telemetry.counters import Counters

MESSAGE_BYTES = 4_096
"""The size limit of a WebSocket message."""
UNSENT_BYTES = 65_536
"""Buffered bytes at which a client counts as slow."""


class Shell(Connection):
    """A connection that reports when its socket closes."""

    def connection_lost(self, exc: Exception | None) -> None:
        """See `Connection`."""
        super().connection_lost(exc)
        cast(FakeGateway, self._handler).closed.put_nowait(None)


@dataclass
class FakeGateway:
    """A connection `Handler` that accepts every client and records events."""

    limits: ServerLimits
    outbox: Outbox = field(default_factory=Outbox)
    inside: list[Connection] = field(default_factory=list)
    published: asyncio.Queue[Publish] = field(default_factory=asyncio.Queue)
    ends: asyncio.Queue[ConnectionEnded] = field(default_factory=asyncio.Queue)
    read: asyncio.Queue[None] = field(default_factory=asyncio.Queue)
    closed: asyncio.Queue[None] = field(default_factory=asyncio.Queue)
    counters: Counters = field(default_factory=Counters)
    arrived: Callable[[Connection], None] | None = None
    """Called when a client is accepted."""
    port: int = 0
    admission: ConnectAdmission | None = None

    def over_tcp(self) -> Connection:
        """The protocol object for a new client."""
        return Shell(self, self.limits, self.outbox, UNSENT_BYTES)

    def over_websocket(self) -> WebSocket:
        """The same."""
        return WebSocket(self.over_tcp(), MESSAGE_BYTES, (), lambda: True)

    def about_to_read(self) -> None:
        self.read.put_nowait(None)

    def connect_received(self, connection: Connection, event: ConnectReceived) -> None:
        client_id = event.packet.client_id
        if self.admission is None:
            self.start(connection, client_id)
        else:
            self.admission.connect_received(connection, client_id, lambda: self.start(connection, client_id))

    def start(self, connection: Connection, _client_id: str) -> None:
        self.inside.append(connection)
        connection.core.accept()
        connection.accepted()

    def accepted(self, connection: Connection) -> None:
        if self.arrived is not None:
            self.arrived(connection)

    def publish_received(self, connection: Connection, packet: Publish) -> None:  # noqa: ARG002
        self.published.put_nowait(packet)

    def may_drain(self, _connection):
        return True

    def auth_received(self, connection: Connection, event: AuthReceived) -> None: ...

    def subscribe_received(self, connection: Connection, event: SubscribeReceived) -> None: ...

    def unsubscribe_received(self, connection: Connection, event: UnsubscribeReceived) -> None: ...

    def release_received(self, connection: Connection, event: ReleaseReceived) -> None: ...

    def ended(self, connection: Connection, event: ConnectionEnded) -> None:  # noqa: ARG002
        self.ends.put_nowait(event)


@asynccontextmanager
async def open_door(limits: ServerLimits, *, websocket: bool) -> AsyncIterator[FakeGateway]:
    """A listening fake gateway."""
    fake_gateway = FakeGateway(limits)
    shell = fake_gateway.over_websocket if websocket else fake_gateway.over_tcp
    server = await asyncio.get_running_loop().create_server(shell, "127.0.0.1", 0)
    fake_gateway.port = server.sockets[0].getsockname()[1]
    try:
        yield fake_gateway
    finally:
        server.close()
        for connection in fake_gateway.inside:
            connection.connection_lost(None)


@asynccontextmanager
async def open_listeners(**settings: Any) -> AsyncIterator[tuple[FakeGateway, Listeners]]:
    """A fake gateway behind real listeners, by default on free ports; cleans up on exit."""
    ports = {"port": 0, "tls_port": 0, "ws_port": 0, "wss_port": 0}
    config = GatewayConfig(node="gw1", kafka="none", **(ports | settings))
    fake_gateway = FakeGateway(ServerLimits(connect_timeout=config.connect_timeout))
    fake_gateway.outbox.counters = fake_gateway.counters
    admission = fake_gateway.admission = ConnectAdmission(
        fake_gateway.counters, Rate(config.connection_windows), RoundTrip(10)
    )
    listeners = Listeners(
        config,
        fake_gateway.over_tcp,
        fake_gateway.counters,
        admission,
        config.max_packet_size,
        config.address_rates,
        config.connect_timeout,
    )
    await listeners.open()
    try:
        yield fake_gateway, listeners
    finally:
        listeners.close()
        for connection in fake_gateway.inside:
            connection.disconnect(ReasonCode.SERVER_SHUTTING_DOWN)


def make_slow(connection: Connection) -> int:
    """Send numbered 100,000-byte messages until the socket is full; returns their count."""
    sent = 0
    while not connection.is_slow:
        connection.core.deliver(OutgoingMessage("t", b"%08d" % sent + bytes(100_000)), 0)
        connection.flush()
        sent += 1
        assert sent < 1_000
    return sent


def unsent(connection: Connection) -> int:
    """Bytes that wait for its socket."""
    assert connection._transport is not None
    return connection._transport.get_write_buffer_size()
