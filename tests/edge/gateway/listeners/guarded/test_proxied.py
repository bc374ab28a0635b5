"""Listeners behind proxies, and those with a limit, without TLS and with it: on real sockets."""

import asyncio
import errno
import logging
import os
import socket
import struct
from ipaddress import IPv4Address
from typing import Any
from unittest.mock import patch

import pytest
from websockets.frames import Frame, Opcode

from edge.gateway.listeners import guarded_port
from edge.mqtt.packets import Publish
from edge.mqtt.writing import write_packet
from tests.edge.gateway.listeners.fake_gateway import FakeGateway, open_listeners
from tests.edge.gateway.listeners.guarded.authority import Authority
from tests.edge.gateway.listeners.guarded.tls_clients import (
    V5,
    client_context,
    connect_packet,
    heard,
    tls_client,
)
from tests.edge.gateway.listeners.test_websocket import request
from tests.live.peers import eventually, within

LINE = b"PROXY TCP4 192.0.2.7 10.0.0.1 56324 8883\r\n"
BINARY = b"\r\n\r\n\0\r\nQUIT\n" + struct.pack(
    "!BBH4s4sHH", 0x21, 0x11, 12 + 5_000, IPv4Address("192.0.2.7").packed, IPv4Address("10.0.0.1").packed, 56_324, 1883
) + bytes(5_000)  # fmt: skip
LOCAL = b"\r\n\r\n\0\r\nQUIT\n" + struct.pack("!BBH", 0x20, 0, 0)
PROXY_SAYS = "('192.0.2.7', 56324)"


async def connected(address: tuple[str, int] | None) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    assert address is not None
    return await within(asyncio.open_connection(*address))


async def entered(fake_gateway: FakeGateway, sent: bytes, address: tuple[str, int] | None) -> tuple[str, str]:
    """The recorded origin of a client that sends these bytes and is accepted."""
    _, writer = await connected(address)
    writer.write(sent)
    await within(fake_gateway.published.get())
    connection = fake_gateway.inside[-1]
    known = connection.peer, connection.host
    writer.close()
    await within(fake_gateway.ends.get())
    return known


@pytest.mark.parametrize("header", [LINE, BINARY])
async def test_the_proxy_header_sets_the_address_over_tcp_and_websocket(header: bytes) -> None:
    """What follows the header in the same segment is not lost."""
    packets = connect_packet("c") + write_packet(Publish("t", b""), V5)
    async with open_listeners(proxied=True, ws_enabled=True) as (fake_gateway, listeners):
        assert await entered(fake_gateway, header + packets, listeners.tcp) == (PROXY_SAYS, "192.0.2.7")
        reader, writer = await connected(listeners.websocket)
        writer.write(header + request())
        await within(reader.readuntil(b"\r\n\r\n"))
        writer.write(Frame(Opcode.BINARY, packets).serialize(mask=True))
        await within(fake_gateway.published.get())
        assert fake_gateway.inside[-1].peer == PROXY_SAYS
        writer.close()
        await within(fake_gateway.ends.get())


@pytest.mark.parametrize("header", [LINE, BINARY])
async def test_the_header_comes_before_the_handshake(
    authority: Authority, settings: dict[str, Any], header: bytes
) -> None:
    async with open_listeners(**settings, proxied=True) as (fake_gateway, listeners):
        _, writer = await connected(listeners.tls)
        for at in range(0, len(header), 7):
            writer.write(header[at : at + 7])
            await writer.drain()
        await within(writer.start_tls(client_context(authority), server_hostname="127.0.0.1"))
        writer.write(connect_packet("c") + write_packet(Publish("t", b""), V5))
        await within(fake_gateway.published.get())
        assert fake_gateway.inside[-1].peer == PROXY_SAYS
        writer.close()
        await within(fake_gateway.ends.get())

        with pytest.raises(
            (OSError, asyncio.IncompleteReadError)
        ):  # without the header there is no handshake
            async with tls_client(listeners.tls, client_context(authority)) as client:
                await client.enter()


async def test_the_proxys_own_connections_use_the_socket_address() -> None:
    async with open_listeners(proxied=True) as (fake_gateway, listeners):
        packets = connect_packet("c") + write_packet(Publish("t", b""), V5)
        for header in (LOCAL, b"PROXY UNKNOWN\r\n"):
            peer, host = await entered(fake_gateway, header + packets, listeners.tcp)
            assert peer.startswith("('127.0.0.1', ")
            assert host == "127.0.0.1"


async def test_proxy_headers_are_not_trusted_unless_configured() -> None:
    """One listener may be behind a proxy, and another not."""
    async with open_listeners(ws_enabled=True, ws_proxied=True) as (fake_gateway, listeners):
        reader, writer = await connected(listeners.tcp)
        writer.write(LINE * 3 + connect_packet("c"))
        assert await heard(reader) == b""
        writer.close()
        reader, writer = await connected(listeners.websocket)
        writer.write(request())
        assert await heard(reader) == b""
        writer.close()
        assert fake_gateway.inside == []
        await within(fake_gateway.ends.get())
    async with open_listeners(proxied=True, tcp_proxied=False) as (fake_gateway, listeners):
        packets = connect_packet("c") + write_packet(Publish("t", b""), V5)
        assert (await entered(fake_gateway, packets, listeners.tcp))[1] == "127.0.0.1"


@pytest.mark.integration
@pytest.mark.parametrize(
    "junk", [b"", b"PROXY ", LINE[:-2], BINARY[:20], connect_packet("c"), b"PROXY TCP4 x\r\n"]
)
@pytest.mark.parametrize("leaves", [False, True])
async def test_invalid_or_missing_headers_close_the_connection(
    junk: bytes, leaves: bool, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "edge.gateway.listeners")
    async with open_listeners(proxied=True, handshake_timeout=0.5) as (fake_gateway, listeners):
        reader, writer = await connected(listeners.tcp)
        writer.write(junk)
        if leaves:
            writer.write_eof()
        assert await heard(reader) == b""
        writer.close()
        await eventually(lambda: fake_gateway.counters.failed_handshakes == 1, "it is counted")
        assert fake_gateway.counters.connections == 0
        assert "before MQTT" in caplog.text


async def test_the_connection_limit_is_enforced() -> None:
    async with open_listeners(tcp_max_connections=2, ws_enabled=True) as (fake_gateway, listeners):
        async with tls_client(listeners.tcp, None) as first:
            await first.enter("first")
            silent = await connected(listeners.tcp)
            reader, writer = await connected(listeners.tcp)
            assert await heard(reader) == b""
            writer.close()
            assert fake_gateway.counters.connections_over_limit == 1
            reader, writer = await connected(listeners.websocket)  # which has a limit of its own: none
            writer.write(request())
            await within(reader.readuntil(b"\r\n\r\n"))
            writer.close()
            silent[1].close()
            await eventually(lambda: listeners._open[0].connections == 1, "the silent socket is gone")
            async with tls_client(listeners.tcp, None) as second:
                await second.enter("second")
                await first.ping()
        assert fake_gateway.counters.connections_over_limit == 1


async def test_a_host_name_binds_and_a_foreign_address_fails() -> None:
    async with (
        open_listeners(tcp_max_connections=1, host="localhost") as (_, listeners),
        tls_client(listeners.tcp, None) as client,
    ):
        await client.enter()
    with pytest.raises(OSError, match="assign") as raised:
        async with open_listeners(tcp_max_connections=1, host="192.0.2.1"):
            pass
    assert raised.value.filename == "192.0.2.1:0"


async def test_accepting_resumes_after_descriptor_exhaustion(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """Each failed attempt is logged once, and waiting clients are accepted when descriptors are free."""
    monkeypatch.setattr(guarded_port, "_ERROR_PAUSE", 0.1)
    async with open_listeners(tcp_max_connections=10) as (fake_gateway, listeners):
        client = socket.socket()
        # A real limit would also fail `poll` in other threads, which ends that of the shared mock Kafka.
        exhausted = OSError(errno.EMFILE, os.strerror(errno.EMFILE))
        with patch.object(socket.socket, "accept", side_effect=exhausted):
            client.connect(listeners.tcp)
            await eventually(lambda: len(caplog.records) == 2, "it has tried twice")
        assert "cannot accept connections: Too many open files" in caplog.text
        _, writer = await asyncio.open_connection(sock=client)
        writer.write(connect_packet("c") + write_packet(Publish("t", b""), V5))
        await within(fake_gateway.published.get())
        writer.close()
        await within(fake_gateway.ends.get())
