"""Database changes reach open connections, and rejected clients are recorded."""

import asyncio
from dataclasses import replace

import pytest

from edge.mqtt.packets import Will
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.identity.answers import ClientType, Rules, Success
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.block_list import Block, Subject
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import Database
from sluicemq.identity.errors import DatabaseUnavailableError
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.unauthorized import UnauthorizedClients
from tests.edge.gateway.access.harness import V3_1_1, V5, Guarded, Quick, until

UP = Rules(publish=("up/.*",), subscribe=("down/.*",))


class Watched(Guarded):
    """Clients that are accepted under stored credentials, whatever they present."""

    def __init__(self, database: Database) -> None:
        self.stored = StoredCredentials(database)
        self.stored.add(BasicCredentials(name="all", username="ann", rules=UP))

        def answer(_: ConnectAttempt) -> Success:
            credentials = self.stored.get("all")
            return Success(ClientType.DEVICE, credentials.rules, "all", credentials.id)

        super().__init__(Quick(answer), database=database)
        self.blocks = BlockedClients(database)


async def test_changed_rules_apply_to_open_connections(database: Database) -> None:
    harness = Watched(database)
    await harness.access.start()
    connection = await harness.accept(will=Will("up/gone", b""))
    assert connection.permissions is not None
    assert connection.permissions.publish("up/1") is not None
    harness.stored.change_rules({"all": lambda rules: replace(rules, publish=("else/.*",))})
    await harness.look()
    assert connection.permissions.publish("up/1") is None
    assert connection.permissions.publish("else/1") is not None
    assert connection.will is None
    assert harness.dropped == [connection]
    harness.stored.change_rules({"all": lambda _: Rules()})
    await harness.look()
    assert connection.permissions is None
    assert harness.dropped == [connection] * 2  # only a rule can allow client events
    await harness.access.close()


async def test_removing_credentials_disconnects_their_client(database: Database) -> None:
    harness = Watched(database)
    await harness.access.start()
    connection = await harness.accept()
    harness.stored.remove("all")
    await harness.look()
    assert await harness.farewell(connection) == ReasonCode.NOT_AUTHORIZED
    await harness.access.close()


@pytest.mark.integration
@pytest.mark.parametrize(("version", "code"), [(V5, 0x8A), (V3_1_1, 5)])
@pytest.mark.parametrize(
    "block",
    [Block(Subject.CLIENT_ID, "bad"), Block(Subject.CLIENT_ID, "b.*", True), Block(Subject.USERNAME, "eve")],
)
async def test_blocked_clients_are_disconnected_and_rejected(
    database: Database, block: Block, version: ProtocolVersion, code: int
) -> None:
    harness = Watched(database)
    await harness.access.start()
    good = await harness.accept("good")
    bad = await harness.accept("bad", user_name="eve")
    harness.blocks.put([block])
    await harness.look()
    assert await harness.farewell(bad) == ReasonCode.ADMINISTRATIVE_ACTION
    assert harness.state(good) is State.CONNECTED
    again = harness.connect("bad", version, user_name="eve")
    assert await harness.code(again) == code
    harness.blocks.remove(block)
    await harness.look()
    await harness.accept("bad", user_name="eve")
    await harness.access.close()


async def test_cached_rules_and_blocks_apply_during_a_database_outage(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Connections, rules and blocks stay in effect; changes are applied after the outage."""
    harness = Watched(database)
    await harness.access.start()
    good = await harness.accept("good")
    harness.blocks.put([Block(Subject.CLIENT_ID, "bad")])
    await harness.look()
    harness.stored.change_rules({"all": lambda rules: replace(rules, publish=("else/.*",))})

    def away(_: Database) -> None:
        raise DatabaseUnavailableError("sqlite://", "it is away")

    with monkeypatch.context() as inside:
        inside.setattr(Database, "read_connection", away)
        await harness.look()
        assert harness.state(good) is State.CONNECTED
        assert good.permissions is not None
        assert good.permissions.publish("up/1") is not None
        assert await harness.code(harness.connect("bad", V5)) == 0x8A
    await harness.look()
    assert good.permissions.publish("up/1") is None
    await harness.access.close()


async def test_rules_changed_during_authentication_apply(database: Database) -> None:
    harness = Watched(database)
    await harness.access.start()
    has_read, waits = asyncio.Event(), asyncio.Event()
    stale = harness.stored.get("all")

    class Slow(Quick):
        async def authenticate(self, attempt: ConnectAttempt) -> Success:  # noqa: ARG002
            has_read.set()
            await waits.wait()
            return Success(ClientType.DEVICE, stale.rules, "all", stale.id)

    harness.access._authenticator._chain._providers = (
        Slow(lambda _: Success(ClientType.DEVICE, Rules(), "")),
    )
    connection = harness.connect()
    await has_read.wait()
    harness.stored.change_rules({"all": lambda rules: replace(rules, publish=())})
    await harness.look()
    waits.set()
    await until(lambda: harness.words() == ["ConnectRequested"])
    harness.grant()
    assert connection.permissions is not None
    assert connection.permissions.publish("up/1") is not None  # as it was read
    await harness.look()
    assert connection.permissions.publish("up/1") is None
    await harness.access.close()


async def test_rejected_clients_are_recorded(database: Database) -> None:
    harness = Watched(database)
    harness.blocks.put([Block(Subject.CLIENT_ID, "bad")])
    await harness.access.start()
    for _ in range(3):
        harness.connect("bad", user_name="eve", password=b"secret")
    await harness.access.close()
    reopened = UnauthorizedClients(database)
    [line] = reopened.list()
    assert (line.client_id, line.username, line.attempts) == ("bad", "eve", 3)
    assert "secret" not in repr(line)
