"""Logins that say nothing about tenants, and the tenants of failed logins and of blocks. The providers are real."""

import jwt
import pytest

from edge.mqtt.states import State
from sluicemq.identity.block_list import Block, Subject
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.credentials import ANONYMOUS, BasicCredentials
from sluicemq.identity.passwords import hash_password
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.unauthorized import UnauthorizedClients
from tests.sluicemq.identity.hashing import cheap_hashes

pytestmark = pytest.mark.integration

SECRET, REFUSED, BANNED = "s" * 32, 0x87, 0x8A


def token(**claims):
    signed = jwt.encode({"exp": 4_000_000_000, **claims}, jwt.Key.load(SECRET, "HS256"))
    return {"user_name": "-", "password": signed.encode()}


@pytest.fixture
async def gateway(open_gateway, monkeypatch):
    monkeypatch.setenv("SLUICEMQ_AUTH_PROVIDERS", "jwt,basic,anonymous")
    monkeypatch.setenv("SLUICEMQ_AUTH_JWT_SECRET", SECRET)
    return await open_gateway()


async def failed_logins(gateway, database):
    await gateway.access._rejected._write()
    return {row.client_id: row for row in UnauthorizedClients(database).list()}


@pytest.mark.parametrize("tenant_is_stored", [True, False])
async def test_the_first_tenant_ends_and_refuses_every_login_that_names_none(
    gateway, database, tenant_is_stored
):
    stored = StoredCredentials(database)
    for credentials in BasicCredentials(name="ann", username="ann"), BasicCredentials(name=ANONYMOUS):
        stored.add(credentials)
    logins = {"token": token(), "stored": {"user_name": "ann"}, "anonymous": {}}
    early = [await gateway.accept(name, **login) for name, login in logins.items()]
    chosen = await gateway.accept("backend", **token(all_tenants=True))

    if tenant_is_stored:
        stored.add(BasicCredentials(name="acme", username="acme", mount_point="acme"))
        await gateway.look()
    else:
        await gateway.accept("device", **token(mount_point="acme"))
    assert [gateway.state(connection) for connection in (*early, chosen)] == [State.CLOSED] * 3 + [
        State.CONNECTED
    ]
    assert [await gateway.code(gateway.connect(name, **login)) for name, login in logins.items()] == [
        REFUSED
    ] * 3
    rows = await failed_logins(gateway, database)
    assert all("neither a mount point nor all tenants" in rows[name].reason for name in logins)

    stored.confine("ann", None, None, all_tenants=True)
    await gateway.accept("stored", user_name="ann")


async def test_a_connected_client_stays_if_all_tenants_are_chosen_in_time(gateway, database):
    stored = StoredCredentials(database)
    stored.add(BasicCredentials(name="ann", username="ann"))
    ann = await gateway.accept(user_name="ann")
    stored.confine("ann", None, None, all_tenants=True)
    stored.add(BasicCredentials(name="acme", username="acme", mount_point="acme"))
    await gateway.look()
    assert gateway.state(ann) is State.CONNECTED


async def test_each_tenants_failed_login_has_a_row_whose_block_cuts_off_only_that_tenant(gateway, database):
    with cheap_hashes():
        hashed = hash_password(b"right")
    for name in "acme", "globex":
        StoredCredentials(database).add(
            BasicCredentials(name=name, username=name, password_hash=hashed, mount_point=name)
        )
    healthy = {
        name: await gateway.accept("sensor-1", user_name=name, password=b"right")
        for name in ("acme", "globex")
    }
    failing = [{"user_name": name, "password": b"wrong"} for name in ("acme", "globex", "unknown")]
    for login in *failing, token(mount_point="initech", exp=1):
        assert await gateway.code(gateway.connect("sensor-1", **login)) == 0x86
    rows = await failed_logins(gateway, database)
    assert rows.keys() == {
        "sensor-1",
        *(f"$tenant:{name}:sensor-1" for name in ("acme", "globex", "initech")),
    }

    BlockedClients(database).put([Block(Subject.CLIENT_ID, "$tenant:acme:sensor-1")])
    await gateway.look()
    assert [gateway.state(connection) for connection in healthy.values()] == [State.CLOSED, State.CONNECTED]
    assert await gateway.code(gateway.connect("sensor-1", **failing[0])) == BANNED


@pytest.mark.parametrize(("subject", "value"), [(Subject.CLIENT_ID, "sensor-1"), (Subject.USERNAME, "-")])
@pytest.mark.parametrize(
    ("scope", "blocked"), [(None, {"acme", "globex", ""}), ("acme", {"acme"}), ("", {""})]
)
async def test_a_block_concerns_only_its_tenant(gateway, database, subject, value, scope, blocked):
    logins = {name: token(mount_point=name) for name in ("acme", "globex")} | {"": token(all_tenants=True)}
    connections = {name: await gateway.accept("sensor-1", **login) for name, login in logins.items()}
    BlockedClients(database).put([Block(subject, value, mount_point=scope)])
    await gateway.look()
    assert {name for name, each in connections.items() if gateway.state(each) is State.CLOSED} == blocked
    for name, login in logins.items():
        if name in blocked:
            assert await gateway.code(gateway.connect("sensor-1", **login)) == BANNED
        else:
            await gateway.accept("sensor-1", **login)
