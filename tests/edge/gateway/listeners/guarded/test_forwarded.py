"""`X-Forwarded-For` names a WebSocket client, but only if a trusted proxy has written it."""

import shutil
import socket
import subprocess
from contextlib import contextmanager
from ipaddress import ip_network

import pytest
from websockets.asyncio.client import connect
from websockets.exceptions import InvalidStatus

from edge.gateway.listeners.addresses import forwarded_origin
from edge.gateway.listeners.settings import ListenerSettings
from tests.edge.gateway.listeners.fake_gateway import open_listeners
from tests.edge.gateway.listeners.guarded.tls_clients import connect_packet
from tests.live.peers import within

HAPROXY = shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin")
CONFIG = """
global
    maxconn 100
listen mqtt
    mode http
    timeout connect 30s
    timeout client 30s
    timeout server 30s
    option forwardfor
    bind fd@{descriptor}
    server gateway 127.0.0.1:{port} source 127.0.0.9
"""


@pytest.mark.parametrize(
    ("headers", "host"),
    [
        ([], "10.0.0.1"),
        (["192.0.2.66, 192.0.2.7"], "192.0.2.7"),
        (["192.0.2.66", "192.0.2.7,10.0.0.2", "10.0.0.3"], "192.0.2.7"),
        (["192.0.2.7:5000"], "192.0.2.7"),
        (["[2001:DB8::1]:5000"], "2001:db8::1"),
        (["fe80::1%<b>"], "fe80::1"),
        (["::ffff:192.0.2.7"], "192.0.2.7"),
        (["192.0.2.66, unknown, 10.0.0.2"], "10.0.0.2"),
        (["192.0.2.66,[]"], "10.0.0.1"),
    ],
)
async def test_the_nearest_untrusted_address_is_the_clients(headers, host):
    assert forwarded_origin((ip_network("10.0.0.0/8"),), ("10.0.0.1", 1), headers)[0] == host


async def test_a_host_name_is_no_trusted_proxy():
    with pytest.raises(ValueError, match="'proxy' is no address"):
        ListenerSettings(trusted_proxies="10.0.0.1,proxy")


@contextmanager
def haproxy(file, port):
    with socket.create_server(("127.0.0.1", 0)) as server:
        file.write_text(CONFIG.format(descriptor=server.fileno(), port=port))
        with subprocess.Popen([HAPROXY, "-db", "-f", file], pass_fds=[server.fileno()]) as process:
            try:
                yield server.getsockname()[1]
            finally:
                process.kill()


@pytest.mark.integration
@pytest.mark.skipif(HAPROXY is None, reason="needs HAProxy")
async def test_clients_behind_haproxy_have_their_own_addresses_and_rates(tmp_path):
    async def seen_as(source, port):
        claim = {"X-Forwarded-For": "192.0.2.66"}
        async with connect(
            f"ws://127.0.0.1:{port}",
            subprotocols=["mqtt"],
            additional_headers=claim,
            local_addr=(source, 0),
            proxy=None,
        ) as client:
            await client.send(connect_packet("c"))
            await within(client.recv())
        await within(gateway.closed.get())
        return gateway.inside[-1].origin[0]

    settings = {"ws_enabled": True, "trusted_proxies": "127.0.0.9", "address_rate": "1:3600"}
    async with open_listeners(**settings) as (gateway, listeners):
        direct = listeners.websocket[1]
        with haproxy(tmp_path / "haproxy.cfg", direct) as proxied:
            for source, port in (("127.0.0.2", proxied), ("127.0.0.3", proxied), ("127.0.0.4", direct)):
                assert await seen_as(source, port) == source
            with pytest.raises(InvalidStatus, match="429"):
                await seen_as("127.0.0.2", proxied)
        assert gateway.counters.connections_over_rate == 1
