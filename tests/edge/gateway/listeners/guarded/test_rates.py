"""Connection rates: exceeding the per-address rate rejects, exceeding the total rate delays."""

import asyncio
from typing import Any

import pytest

from edge.mqtt.packets import Publish
from edge.mqtt.writing import write_packet
from tests.edge.gateway.listeners.fake_gateway import open_listeners
from tests.edge.gateway.listeners.guarded.authority import Authority
from tests.edge.gateway.listeners.guarded.test_proxied import LINE, connected
from tests.edge.gateway.listeners.guarded.tls_clients import V5, client_context, connect_packet, tls_client
from tests.live.peers import within

PACKETS = connect_packet("c") + write_packet(Publish("t", b""), V5)


async def is_rejected(address: tuple[str, int], *sent: bytes) -> bool:
    """Whether a connection is closed without a response."""
    reader, writer = await connected(address)
    try:
        for data in sent:
            writer.write(data)
        return await within(reader.read()) == b""
    except ConnectionResetError:
        return True
    finally:
        writer.close()


async def test_an_address_above_its_connection_rate_is_rejected() -> None:
    """Other addresses are unaffected."""
    async with open_listeners(address_rate="2:3600") as (fake_gateway, listeners):
        writers = [(await connected(listeners.tcp))[1] for _ in range(2)]
        for writer in writers:
            writer.write(PACKETS)
            await within(fake_gateway.published.get())
        for _ in range(3):
            assert await is_rejected(listeners.tcp)
        assert (fake_gateway.counters.connections_over_rate, fake_gateway.counters.connections) == (3, 2)
        for writer in writers:
            writer.close()
            await within(fake_gateway.ends.get())


async def test_behind_a_proxy_the_rate_applies_to_the_clients_address() -> None:
    async with open_listeners(address_rate="1:3600", proxied=True) as (fake_gateway, listeners):
        _, writer = await connected(listeners.tcp)
        writer.write(LINE + PACKETS)
        await within(fake_gateway.published.get())
        assert await is_rejected(listeners.tcp, LINE)
        _, other = await connected(listeners.tcp)
        other.write(LINE.replace(b"192.0.2.7", b"192.0.2.8") + PACKETS)
        await within(fake_gateway.published.get())
        assert (fake_gateway.counters.connections_over_rate, fake_gateway.counters.failed_handshakes) == (
            1,
            0,
        )
        for each in (writer, other):
            each.close()
            await within(fake_gateway.ends.get())


async def test_a_rate_limited_address_gets_no_tls_handshake(
    authority: Authority, settings: dict[str, Any]
) -> None:
    context = client_context(authority)
    async with (
        open_listeners(**settings, address_rate="1:3600") as (fake_gateway, listeners),
        tls_client(listeners.tls, context),
    ):
        with pytest.raises(OSError):
            async with tls_client(listeners.tls, context):
                pass
        assert (fake_gateway.counters.connections_over_rate, fake_gateway.counters.failed_handshakes) == (
            1,
            0,
        )


@pytest.mark.integration
async def test_a_burst_of_connections_is_paced() -> None:
    """No connection is lost; the last of six waits for four tokens, at ten per second."""
    async with open_listeners(connection_rate="2:1", ws_enabled=True) as (fake_gateway, listeners):
        loop = asyncio.get_running_loop()
        began_at = loop.time()
        writers = [(await connected(listeners.tcp))[1] for _ in range(6)]
        for writer in writers:
            writer.write(PACKETS)
        for _ in writers:
            await within(fake_gateway.published.get())
        assert loop.time() - began_at >= 1.9  # no quicker, whatever the machine
        assert fake_gateway.counters.connections == 6
        for writer in writers:
            writer.close()
            await within(fake_gateway.ends.get())
