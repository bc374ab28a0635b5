"""Access as the environment configures it: real providers in their threads, a real database, its own timer."""

import pytest

from edge.gateway.access.access import open_access
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.identity.answers import Rules
from sluicemq.identity.block_list import Block, Subject
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.errors import DatabaseUrlError, InvalidError
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.edge.gateway.access.harness import Guarded
from tests.live.peers import eventually


@pytest.mark.integration
async def test_blocks_without_providers(database, open_gateway) -> None:
    BlockedClients(database).put([Block(Subject.CLIENT_ID, "bad")])
    harness = await open_gateway()
    assert await harness.code(harness.connect("bad")) == ReasonCode.BANNED
    good = await harness.accept("good")
    assert (good.client_type, good.permissions) == (None, None)
    StoredCredentials(database).add(BasicCredentials(name="x", username="x", rules=Rules((), ())))
    BlockedClients(database).put([Block(Subject.CLIENT_ID, "g.*", True)])
    await eventually(lambda: harness.state(good) is State.CLOSED, "it is blocked, too")


@pytest.mark.parametrize(
    ("providers", "url", "error"),
    [("basic", None, InvalidError), ("basics", None, InvalidError), ("", "mysql://x", DatabaseUrlError)],
)
async def test_invalid_access_configuration_raises(
    monkeypatch: pytest.MonkeyPatch, providers: str, url: str | None, error: type[Exception]
) -> None:
    monkeypatch.setenv("SLUICEMQ_AUTH_PROVIDERS", providers)
    harness = Guarded()
    with pytest.raises(error):
        open_access(url, harness.counters, 30, harness.clients.connect, harness.dropped.append)
