"""Without authentication, a stranger's web page cannot use the WebSocket listener."""

import asyncio
from contextlib import closing

import pytest
from pydantic import ValidationError

from edge.gateway.listeners.origins import is_foreign
from edge.gateway.listeners.settings import ListenerSettings
from sluicemq.identity.database import open_database
from sluicemq.identity.stored_providers import StoredProviders
from tests.edge.gateway.listeners.fake_gateway import open_listeners
from tests.edge.gateway.listeners.test_websocket import CONNECT, request
from tests.live.peers import TIMEOUT, within

pytestmark = pytest.mark.simulated

BROWSER, PROGRAM = "Mozilla/5.0 (X11; Linux x86_64)", ""
LOOPBACK, NETWORK = "127.0.0.1", "192.0.2.7"
STRANGER = "https://stranger.example"


@pytest.mark.parametrize(
    ("origin", "host", "agent", "own_address", "is_refused"),
    [
        (STRANGER, "127.0.0.1:8084", BROWSER, LOOPBACK, True),
        (STRANGER, "192.0.2.7:8084", BROWSER, NETWORK, True),
        ("http://localhost.stranger.example", "localhost:8084", BROWSER, LOOPBACK, True),
        ("http://192.0.2.99", "192.0.2.7:8084", BROWSER, NETWORK, True),
        ("null", "localhost:8084", BROWSER, LOOPBACK, True),
        ("http://[", "localhost:8084", BROWSER, LOOPBACK, True),
        # DNS rebinding
        (STRANGER, "stranger.example:8084", PROGRAM, LOOPBACK, True),
        (STRANGER, "stranger.example:8084", BROWSER, NETWORK, True),
        # the console
        ("http://127.0.0.1:8083", "localhost:8084", BROWSER, LOOPBACK, False),
        ("http://[::1]:8083", "[::1]:8084", BROWSER, "::1", False),
        ("http://192.0.2.7:8083", "192.0.2.7:8084", BROWSER, NETWORK, False),
        ("http://pi.local:8083", "PI.local:8084", BROWSER, NETWORK, False),
        # Paho, a desktop application, and a listed page
        ("https://mqtt.example:8084", "mqtt.example:8084", PROGRAM, NETWORK, False),
        ("file://", "localhost:8084", BROWSER, LOOPBACK, False),
        ("https://App.example", "localhost:8084", BROWSER, LOOPBACK, False),
    ],
)
def test_which_pages_are_foreign(origin, host, agent, own_address, is_refused):
    assert is_foreign(origin, host, agent, own_address, ["https://app.example"]) == is_refused
    assert not is_foreign(origin, host, agent, own_address, ["*"])


def test_a_listed_origin_needs_its_scheme():
    assert ListenerSettings(ws_origins="https://App.example/,*").ws_origins == ("https://app.example", "*")
    with pytest.raises(ValidationError, match="is no origin"):
        ListenerSettings(ws_origins="app.example")


async def upgrade(address, **headers):
    """The response's status, and the open streams."""
    reader, writer = await asyncio.open_connection(*address)
    writer.write(request(**headers))
    head = await within(reader.readuntil(b"\r\n\r\n"))
    return int(head.split()[1]), reader, writer


async def status_of(address, **headers):
    status, _, writer = await upgrade(address, **headers)
    writer.close()
    return status


async def test_a_listener_without_authentication_refuses_foreign_pages():
    async with open_listeners(ws_enabled=True) as (_, listeners):
        assert await status_of(listeners.websocket, Origin=STRANGER) == 403
        assert await status_of(listeners.websocket, Origin="http://localhost:8083") == 101
        assert await status_of(listeners.websocket) == 101


async def test_a_foreign_page_is_closed_if_authentication_ends_before_its_connect():
    async with open_listeners(ws_enabled=True) as (gateway, listeners):
        listeners.authenticates = lambda _: True
        status, reader, writer = await upgrade(listeners.websocket, Origin=STRANGER)
        assert status == 101
        listeners.authenticates = lambda _: False
        writer.write(bytes([0x82, 0x80 | len(CONNECT), 0, 0, 0, 0]) + CONNECT)
        assert (await within(reader.read()))[:1] == b"\x88"  # a close frame
        assert not gateway.inside
        writer.close()


@pytest.mark.integration
async def test_foreign_pages_follow_the_providers_of_a_running_gateway(start, tmp_path):
    identity_url = f"sqlite:///{tmp_path}/identity.db"
    node, _ = await start("gw1", database=identity_url, ws_enabled=True, ws_port=0)
    with closing(open_database(identity_url)) as database:
        for providers, status in ((None, 403), (["basic"], 101), ([], 403)):
            await asyncio.to_thread(StoredProviders(database).put_order, providers)
            async with asyncio.timeout(TIMEOUT):
                while await status_of(node.edge.listeners.websocket, Origin=STRANGER) != status:  # noqa: ASYNC110
                    await asyncio.sleep(0.1)
