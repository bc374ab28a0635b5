"""An in-memory server and client pair, and related test tools."""

from dataclasses import replace
from typing import Any

from edge.mqtt.client import ClientConnection, ClientLimits
from edge.mqtt.events import ConnectReceived, Event
from edge.mqtt.inflight import Session
from edge.mqtt.packets import Connect, Packet
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.server import ServerConnection, ServerLimits
from edge.mqtt.writing import write_packet

LIMITS = ServerLimits()


class ConnectionPair:
    """A connected server and client; ``exchange`` moves bytes between them."""

    def __init__(
        self,
        connect: Connect | None = None,
        server_limits: ServerLimits = LIMITS,
        client_limits: ClientLimits | None = None,
        *,
        sessions: tuple[Session, Session] | None = None,
    ) -> None:
        connect = connect or Connect("pair")
        present = sessions is not None
        if present:
            connect = replace(connect, clean_start=False)
        self.client = ClientConnection(connect, client_limits, session=sessions[0] if sessions else None)
        self.server = ServerConnection(server_limits, 0.0)
        self.client_events: list[Event] = []
        self.server_events: list[Event] = []
        self.exchange()
        assert isinstance(self.server_events.pop(), ConnectReceived)
        self.server.accept(present, session=sessions[1] if sessions else None)
        self.exchange()
        self.client_events.clear()

    def exchange(self, now: float = 1.0) -> None:
        """Move bytes until neither side has output. Events accumulate in the lists."""
        while True:
            to_server = b"".join(self.client.data_to_send())
            to_client = b"".join(self.server.data_to_send())
            if to_server:
                self.server.receive_data(to_server, now)
            if to_client:
                self.client.receive_data(to_client, now)
            self.client_events += self.client.events_received()
            self.server_events += self.server.events_received()
            if not to_server and not to_client:
                return

    @property
    def sessions(self) -> tuple[Session, Session]:
        """The client's and the server's, for the next pair."""
        return self.client.session, self.server.session


def connected_server(
    version: ProtocolVersion = ProtocolVersion.V5,
    limits: ServerLimits = LIMITS,
    connect: Connect | None = None,
    now: float = 0.0,
) -> ServerConnection:
    """A server with an accepted client and nothing left to drain."""
    server = ServerConnection(limits, now)
    server.receive_data(packet_bytes(connect or Connect("c", version), version), now)
    assert [type(event) for event in server.events_received()] == [ConnectReceived]
    server.accept()
    server.data_to_send()
    return server


def resumed(
    session: Session, version: ProtocolVersion = ProtocolVersion.V5, **properties: Any
) -> ServerConnection:
    """A server whose client has returned to this session. Its output begins with the CONNACK."""
    server = ServerConnection(LIMITS, 0.0)
    connect = Connect("c", version, clean_start=False, properties=Properties(**properties))
    server.receive_data(packet_bytes(connect, version), 0.0)
    server.events_received()
    server.accept(True, session=session)
    return server


def receive(connection: ServerConnection | ClientConnection, *packets: Packet) -> list[Event]:
    """The events that these packets from the peer cause."""
    connection.receive_data(b"".join(packet_bytes(packet, connection.version) for packet in packets), 1.0)
    return connection.events_received()


def packet_bytes(packet: Packet, version: ProtocolVersion = ProtocolVersion.V5) -> bytes:
    """The packet's bytes."""
    return write_packet(packet, version)


def sent(connection: ServerConnection | ClientConnection) -> bytes:
    """All pending output."""
    return b"".join(connection.data_to_send())
