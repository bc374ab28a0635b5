"""Connections that never reach MQTT block no client and leak nothing."""

import asyncio
from typing import Any

import pytest

from tests.edge.gateway.listeners.fake_gateway import open_listeners
from tests.edge.gateway.listeners.guarded.authority import Authority
from tests.edge.gateway.listeners.guarded.tls_clients import (
    client_context,
    client_hello,
    connect_packet,
    heard,
    tls_client,
)
from tests.live.peers import eventually, within


@pytest.mark.integration
async def test_junk_and_idle_sockets_do_not_block_clients(
    authority: Authority, settings: dict[str, Any]
) -> None:
    """Clients connect while 110 sockets never finish a handshake; those sockets are cleaned up."""
    junk = [b""] * 50 + [connect_packet("plain")] * 50 + [client_hello()] * 10
    brief = {"handshake_timeout": 1.0, "connect_timeout": 1.0}
    async with open_listeners(**settings, **brief) as (fake_gateway, listeners):
        assert listeners.tls is not None
        sockets = [await within(asyncio.open_connection(*listeners.tls)) for _ in junk]
        for (_, writer), sent in zip(sockets, junk, strict=True):
            writer.write(sent)
        for number in range(5):
            async with tls_client(listeners.tls, client_context(authority)) as client:
                await client.enter(f"proper-{number}")
                await client.ping()
        for reader, writer in sockets:
            await heard(reader)
            writer.close()
        await eventually(lambda: fake_gateway.counters.failed_handshakes == len(junk), "all are counted")
        assert len(fake_gateway.inside) == fake_gateway.counters.connections == 5
    # the fixture also checks for leaked tasks and descriptors


async def test_closing_aborts_handshakes_and_keeps_established_connections(
    authority: Authority, settings: dict[str, Any]
) -> None:
    async with (
        open_listeners(**settings) as (_, listeners),
        tls_client(listeners.tls, client_context(authority)) as client,
    ):
        await client.enter()
        assert listeners.tls is not None
        reader, writer = await asyncio.open_connection(*listeners.tls)
        writer.write(client_hello())
        assert await within(reader.read(1)) == b"\x16"
        listeners.close()
        await heard(reader)
        writer.close()
        await client.ping()
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection(*listeners.tls)


async def test_the_connection_limit_includes_handshakes(
    authority: Authority, settings: dict[str, Any]
) -> None:
    """A slot is freed when its socket closes."""
    async with open_listeners(**settings, tls_max_connections=2) as (fake_gateway, listeners):
        assert listeners.tls is not None
        context = client_context(authority)
        async with tls_client(listeners.tls, context) as first:
            await first.enter("first")
            silent = await asyncio.open_connection(*listeners.tls)
            with pytest.raises((OSError, asyncio.IncompleteReadError)):
                async with tls_client(listeners.tls, context) as third:
                    await third.enter("third")
            assert fake_gateway.counters.connections_over_limit == 1
            silent[1].close()
            await eventually(lambda: fake_gateway.counters.failed_handshakes == 1, "it is counted")
            async with tls_client(listeners.tls, context) as second:
                await second.enter("second")
        for _ in range(2):
            await within(fake_gateway.ends.get())
        async with tls_client(listeners.tls, context) as next_one, tls_client(listeners.tls, context) as last:
            await next_one.enter("next")
            await last.enter("last")
