"""Closing on real sockets: the client can read the last packet even if it keeps sending."""

import asyncio
from typing import Any

import pytest

from edge.mqtt.limits import ServerLimits
from edge.mqtt.packets import Connect, Disconnect
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.writing import write_packet
from tests.edge.gateway.listeners.fake_gateway import open_door
from tests.edge.mqtt.test_reading import read_all
from tests.live.peers import within

V5 = ProtocolVersion.V5
CONNECT = write_packet(Connect("c", V5), V5)
BAD = bytes.fromhex("F1 00")
"""AUTH with flags that it must not have."""


async def until_end(reader: asyncio.StreamReader) -> list[Any]:
    return read_all([await within(reader.read())], V5)


@pytest.mark.parametrize(("behind", "later"), [(0, 0), (1, 0), (1_000, 3_000_000)])
async def test_unread_input_does_not_lose_the_disconnect(behind: int, later: int) -> None:
    """Closing with unread input would reset the connection and discard what the client has not read."""
    async with open_door(ServerLimits(), websocket=False) as fake_gateway:
        reader, writer = await asyncio.open_connection("127.0.0.1", fake_gateway.port, limit=1 << 24)
        writer.write(CONNECT + BAD + bytes(behind))
        await within(fake_gateway.ends.get())
        writer.write(bytes(later))  # the client has not seen the close yet
        await within(writer.drain())
        _, last = await until_end(reader)
        assert last == Disconnect(0x81, last.properties)
        writer.close()
        await within(fake_gateway.closed.get())


async def test_a_clients_disconnect_closes_without_lingering() -> None:
    async with open_door(ServerLimits(), websocket=False) as fake_gateway:
        reader, writer = await asyncio.open_connection("127.0.0.1", fake_gateway.port)
        writer.write(CONNECT + write_packet(Disconnect(), V5))
        assert len(await until_end(reader)) == 1
        await within(fake_gateway.closed.get())  # though it has not closed its side
        writer.close()


async def test_a_client_that_never_closes_is_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("edge.gateway.connections.connection._CLOSE_TIMEOUT", 0.01)
    async with open_door(ServerLimits(), websocket=False) as fake_gateway:
        reader, writer = await asyncio.open_connection("127.0.0.1", fake_gateway.port)
        writer.write(CONNECT + BAD)
        assert len(await until_end(reader)) == 2
        await within(fake_gateway.closed.get())
        writer.close()
