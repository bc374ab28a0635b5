"""Access as the environment configures it: real providers in their threads, a real database, its own timer."""

from dataclasses import replace
from pathlib import Path

import pytest

from edge.gateway.access.access import open_access
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.identity.answers import ClientType, Rules
from sluicemq.identity.block_list import Block, Subject
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import open_database
from sluicemq.identity.errors import DatabaseUrlError, InvalidError
from sluicemq.identity.passwords import hash_password
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.unauthorized import UnauthorizedClients
from tests.edge.gateway.access.harness import V3_1_1, V5, Guarded
from tests.live.peers import eventually


@pytest.mark.integration
async def test_passwords_rules_and_blocks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SLUICEMQ_AUTH_PROVIDERS", "basic")
    url = f"sqlite:///{tmp_path}/identity.db"
    database = open_database(url)
    stored = StoredCredentials(database)
    stored.add(
        BasicCredentials(
            name="ann",
            username="ann",
            password_hash=hash_password(b"right"),
            client_type=ClientType.APPLICATION,
        )
    )
    harness = Guarded()
    harness.access = open_access(url, harness.counters, 30, harness.clients.connect, harness.dropped.append)
    await harness.access.start()
    for version, wrong, none in ((V5, 0x86, 0x87), (V3_1_1, 4, 5)):
        for password in (b"wrong", b"", None):
            assert (
                await harness.code(harness.connect("c", version, user_name="ann", password=password)) == wrong
            )
        assert await harness.code(harness.connect("c", version)) == none
    ann = await harness.accept("c", user_name="ann", password=b"right")
    assert (ann.client_type, ann.permissions) == ("APPLICATION", None)
    stored.change_rules({"ann": lambda rules: replace(rules, subscribe=("a",))})
    await eventually(lambda: harness.dropped == [ann], "the rules have changed")
    assert ann.permissions is not None
    assert ann.permissions.publish("anything") is not None
    BlockedClients(database).put([Block(Subject.USERNAME, "ann")])
    await eventually(lambda: harness.state(ann) is State.CLOSED, "ann is blocked")
    assert await harness.farewell(ann) == ReasonCode.ADMINISTRATIVE_ACTION
    await harness.access.close()
    [line] = UnauthorizedClients(database).list()
    assert (line.client_id, line.attempts) == ("c", 8)
    database.close()


@pytest.mark.integration
async def test_blocks_without_providers(tmp_path: Path) -> None:
    url = f"sqlite:///{tmp_path}/identity.db"
    database = open_database(url)
    BlockedClients(database).put([Block(Subject.CLIENT_ID, "bad")])
    harness = Guarded()
    harness.access = open_access(url, harness.counters, 30, harness.clients.connect, harness.dropped.append)
    await harness.access.start()
    assert await harness.code(harness.connect("bad")) == ReasonCode.BANNED
    good = await harness.accept("good")
    assert (good.client_type, good.permissions) == (None, None)
    StoredCredentials(database).add(BasicCredentials(name="x", username="x", rules=Rules((), ())))
    BlockedClients(database).put([Block(Subject.CLIENT_ID, "g.*", True)])
    await eventually(lambda: harness.state(good) is State.CLOSED, "it is blocked, too")
    await harness.access.close()
    database.close()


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
