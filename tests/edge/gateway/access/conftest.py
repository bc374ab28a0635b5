"""The identity database, and gateways that use it."""

from contextlib import AsyncExitStack, closing

import pytest

from edge.gateway.access.access import open_access
from sluicemq.identity.database import open_database
from tests.edge.gateway.access.harness import Guarded


@pytest.fixture
def database(identity_url):
    """An empty database, as the administration has it open."""
    with closing(open_database(identity_url)) as database:
        yield database


@pytest.fixture
async def open_gateway(identity_url):
    """Starts clients whose access is configured by the environment and `database`; it is closed after the test."""

    async def open_gateway():
        gateway = Guarded()
        gateway.access = open_access(
            identity_url, gateway.counters, 30, gateway.clients.connect, gateway.dropped.append
        )
        await gateway.access.start()
        opened.push_async_callback(gateway.access.close)
        return gateway

    async with AsyncExitStack() as opened:
        yield open_gateway
