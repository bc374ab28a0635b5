"""Mosquitto stands in for SluiceMQ here. tests/live/integrations has what depends on the real one."""

import pytest

from tests.edge.integrations.systems import OtherBroker
from tests.live.conftest import connect  # noqa: F401 - a fixture


@pytest.fixture
async def local(tmp_path, monkeypatch):
    monkeypatch.setattr("edge.integrations.retries.LONGEST_PAUSE_SECONDS", 0.25)
    monkeypatch.setattr("edge.integrations.policy.PATIENCE_SECONDS", 1.0)
    async with OtherBroker("mosquitto", tmp_path, "allow_anonymous true\nmax_packet_size 1100000") as broker:
        yield broker.address


@pytest.fixture
async def ours(local, connect):  # noqa: F811
    """A local client, which receives the dead letters."""
    peer = await connect(local)
    await peer.subscribe("$integrations/+/dead-letters", qos=1)
    return peer
