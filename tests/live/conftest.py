"""Fixtures for live tests: the shared stack, and clients that are closed after each test."""

from collections.abc import AsyncIterator, Awaitable, Callable

import psutil
import pytest

from admin.stack.administration import Administration
from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from tests.live.consoles import administered
from tests.live.peers import Peer
from tests.roles import PLACEMENTS
from tests.venues import IS_SIMULATED

Connecting = Callable[..., Awaitable[Peer]]
"""As `Peer.connect`."""


def pytest_report_collectionfinish(config):
    if config.stash.get(IS_SIMULATED, False):
        return "Live tests that are `only_real` are deselected: run them with pytest."
    return "Most live tests run on the simulation: python -m tests.simulation.live tests/live"


@pytest.fixture(scope="module")
def administration(stack: Stack) -> Administration:
    """The stack's admin server, once it is ready."""
    return administered(stack)


@pytest.fixture
def gateway_pair(stack: Stack, placement: str) -> list[MqttAddress]:
    """Two nodes of the shared stack; tests/roles.py decides on their roles."""
    by_node = {address.node: address for address in stack.mqtt}
    return [by_node[node] for node in PLACEMENTS[placement]]


@pytest.fixture
def gw1(gateway_pair: list[MqttAddress]) -> MqttAddress:
    """A gateway of either role."""
    return gateway_pair[0]


@pytest.fixture
def gw2(gateway_pair: list[MqttAddress]) -> MqttAddress:
    """Another one."""
    return gateway_pair[1]


@pytest.fixture
async def connect() -> AsyncIterator[Connecting]:
    """Connect clients, which are dropped at the test's end."""
    peers: list[Peer] = []

    async def connect_one(*args: object, **fields: object) -> Peer:
        peers.append(await Peer.connect(*args, **fields))  # type: ignore[arg-type]
        return peers[-1]

    yield connect_one
    for peer in peers:
        peer.client.drop()


@pytest.fixture
def topic(unique: Callable[[str], str]) -> str:
    """A topic of two levels that no other test has."""
    return f"{unique('t')}/x"


@pytest.fixture
def group(topic: str) -> str:
    """A share group that no other test has, on the test's topic."""
    return f"$share/workers/{topic}"


@pytest.fixture
def client_id(unique: Callable[[str], str]) -> str:
    """A unique client id."""
    return unique("device")


@pytest.fixture
def stack_rss(stack: Stack) -> Callable[[str], int]:
    """A function that returns a component's resident memory in bytes."""
    return lambda part: int(psutil.Process(stack.pid(part)).memory_info().rss)
