"""A raw TCP connection to a gateway, for packets that a conforming client would not send."""

import asyncio
import itertools
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import Connect, Packet
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.writing import write_packet

TIMEOUT = 120.0
"""The timeout in seconds; generous, since only a failing test reaches it."""
_numbers = itertools.count(1)
_PINGREQ, _PINGRESP = bytes.fromhex("C000"), bytes.fromhex("D000")


class Raw:
    """An open connection."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, version: ProtocolVersion
    ) -> None:
        self.reader = reader
        self.writer = writer
        self.version = version
        self.connack = b""
        """The answer to the CONNECT, if one was sent."""

    def send(self, what: bytes | str | Packet) -> None:
        """Send bytes, hexadecimal digits, or a packet in the connection's version."""
        if isinstance(what, str):
            what = bytes.fromhex(what)
        self.writer.write(what if isinstance(what, bytes) else write_packet(what, self.version))

    async def packet(self, seconds: float = TIMEOUT) -> bytes:
        """The next packet, whole; empty when the connection has ended."""
        async with asyncio.timeout(seconds):
            try:
                first = await self.reader.readexactly(1)
                length = shift = 0
                head = first
                while True:
                    byte = await self.reader.readexactly(1)
                    head += byte
                    length |= (byte[0] & 0x7F) << shift
                    shift += 7
                    if byte[0] < 0x80:
                        return head + await self.reader.readexactly(length)
            except asyncio.IncompleteReadError, ConnectionError:
                return b""

    async def until_end(self, seconds: float = TIMEOUT) -> bytes:
        """Read until the gateway closes the connection."""
        async with asyncio.timeout(seconds):
            return b"".join([packet async for packet in self._packets(seconds)])

    async def until_pong(self) -> bytes:
        """Ping and read until the PINGRESP, which proves that the connection is open."""
        self.send(_PINGREQ)
        came = b""
        while True:
            packet = await self.packet()
            assert packet, f"the gateway ended the connection after {came.hex()}"
            if packet == _PINGRESP:
                return came
            came += packet

    def cut(self) -> None:
        """Drop the connection without a DISCONNECT."""
        self.writer.transport.abort()

    async def _packets(self, seconds: float) -> AsyncIterator[bytes]:
        while packet := await self.packet(seconds):
            yield packet


@asynccontextmanager
async def raw_connection(
    address: MqttAddress, version: int | None = None, client_id: str | None = None, **fields: Any
) -> AsyncIterator[Raw]:
    """Open a connection; with a version, as an accepted client.

    Args:
        address: The gateway.
        version: 3, 4 or 5; None to send no CONNECT.
        client_id: A unique one by default.
        fields: More of `edge.mqtt.packets.Connect`.
    """
    reader, writer = await asyncio.open_connection(address.host, address.port)
    raw = Raw(reader, writer, ProtocolVersion(version or 4))
    try:
        if version is not None:
            name = f"raw{os.getpid()}-{next(_numbers)}" if client_id is None else client_id
            raw.send(Connect(name, raw.version, **fields))
            raw.connack = await raw.packet()
            assert raw.connack[:1] == b"\x20", raw.connack
            assert raw.connack[3] == 0, raw.connack
        yield raw
    finally:
        writer.close()
        try:
            await writer.wait_closed()
        except ConnectionError:
            pass  # the gateway closed first, with bytes of ours unread


async def let_time_pass(address: MqttAddress, keep_alive: int = 1) -> None:
    """Wait one and a half times so many seconds on the gateway's clock, by letting a keep alive expire."""
    async with raw_connection(address, 4, keep_alive=keep_alive) as silent:
        assert await silent.until_end() == b""


async def drain_uplink(address: MqttAddress) -> None:
    """Return once what a gateway has accepted so far is visible to the whole cluster.

    An edge acknowledges a publish, and closes a connection, before a coordinator has seen it. A CONNECT queues behind
    those records.
    """
    async with raw_connection(address, 4):
        pass
