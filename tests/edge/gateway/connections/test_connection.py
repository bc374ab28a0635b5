"""A connection over loopback sockets: a client that reads no responses costs bounded memory (I10)."""

import asyncio
from unittest.mock import Mock

import pytest

from edge.gateway.connections.connection import Connection, Outbox
from edge.mqtt.events import ConnectionEnded
from edge.mqtt.limits import ServerLimits
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.packets import Connect, PingReq, PingResp, Publish
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.writing import write_packet
from tests.edge.gateway.connections.sockets import Socket
from tests.edge.gateway.listeners.fake_gateway import make_slow, open_door, unsent
from tests.live.peers import eventually, within

V5 = ProtocolVersion.V5
PINGS = 2_000_000
"""4 MB: more than the socket buffers hold."""


@pytest.mark.integration
async def test_reading_pauses_while_a_client_does_not_read_its_responses() -> None:
    async with open_door(ServerLimits(), websocket=False) as fake_gateway:
        reader, writer = await asyncio.open_connection("127.0.0.1", fake_gateway.port)
        writer.write(write_packet(Connect("c", V5), V5))
        await within(reader.read(1_000))
        writer.transport.pause_reading()  # type: ignore[attr-defined]
        [connection] = fake_gateway.inside
        sent = make_slow(connection)
        waiting = unsent(connection)
        writer.write(bytes.fromhex("C000") * PINGS)
        assert connection._transport is not None
        while connection._transport.is_reading():
            await within(fake_gateway.read.get())
        # Input read before the pause; a socket is read 256 KiB at a time.
        assert unsent(connection) - waiting < 65_536 + 2 * 262_144
        writer.transport.resume_reading()  # type: ignore[attr-defined]
        pongs = 0
        while pongs < PINGS:
            chunk = await within(reader.read(1 << 20))
            assert chunk, "the connection has ended"
            pongs += chunk.count(b"\xd0")
        assert sent
        writer.close()


@pytest.mark.integration
async def test_keep_alive_applies_to_a_slow_idle_client() -> None:
    """Not reading does not suspend the timeout."""
    async with open_door(ServerLimits(), websocket=False) as fake_gateway:
        reader, writer = await asyncio.open_connection("127.0.0.1", fake_gateway.port)
        writer.write(write_packet(Connect("c", ProtocolVersion.V3_1_1, keep_alive=1), ProtocolVersion.V3_1_1))
        await within(reader.read(1_000))
        writer.transport.pause_reading()  # type: ignore[attr-defined]
        make_slow(fake_gateway.inside[0])
        assert (await within(fake_gateway.ends.get())).reason_code == 0x8D
        writer.transport.abort()


async def test_closing_a_connection_that_was_reset_does_not_raise():
    """An exception would keep the outbox from flushing the other connections."""
    transport = Mock(**{"is_closing.return_value": False, "write_eof.side_effect": OSError("not connected")})
    connection = Connection(Mock(), ServerLimits(), Outbox(), 65_536)
    connection.connection_made(transport)
    connection.disconnect(ReasonCode.SERVER_SHUTTING_DOWN)
    connection.flush()
    transport.abort.assert_called_once()


def fill(client):
    """Deliver until the socket is full."""
    client.connection.core.deliver(OutgoingMessage("t", bytes(500_000)), 0)
    client.connection.flush()


@pytest.mark.integration
@pytest.mark.parametrize(
    "last", [[Publish("t", bytes(70_000))], [PingReq()] * 40_000], ids=["publish", "pings"]
)
async def test_keep_alive_applies_whatever_a_client_that_does_not_read_has_sent(last):
    client = Socket(keep_alive=1, unsent=65_536)
    fill(client)
    client.send(*last)
    assert client.is_reading() == (len(last) == 1)
    await eventually(lambda: client.handler.ended.called, "it is disconnected")
    assert client.handler.ended.call_args.args[1] == ConnectionEnded(ReasonCode.KEEP_ALIVE_TIMEOUT, True)


@pytest.mark.integration
async def test_keep_alive_waits_while_the_gateway_does_not_read():
    paused, control = Socket(keep_alive=1), Socket(keep_alive=1)
    paused.connection.pause_reading()
    await eventually(lambda: control.handler.ended.called, "the keep alive has passed")
    paused.connection.resume_reading()
    paused.send(PingReq())
    assert paused.read() == [PingResp()]
    assert not paused.handler.ended.called


async def test_a_client_that_half_closes_and_does_not_read_is_cut_off(monkeypatch):
    monkeypatch.setattr("edge.gateway.connections.connection._CLOSE_TIMEOUT", 0)
    client = Socket()
    client.abort = Mock()
    fill(client)
    assert not client.connection.eof_received()
    client.close()  # as asyncio does
    await eventually(lambda: client.abort.called, "the socket is aborted")
