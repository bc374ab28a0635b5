"""A changed provider chain applies to new connections; existing ones stay connected."""

import asyncio

import pytest

from edge.mqtt.states import State
from sluicemq.contracts.state_record import Authentication
from sluicemq.identity.answers import NO_RULES, ClientType, Failure, Success
from sluicemq.identity.chain import Chain
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import Database
from sluicemq.identity.passwords import hash_password
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.stored_providers import StoredProviders
from tests.edge.gateway.access.harness import FakeProvider, Guarded, Quick

BAD_USER_NAME_OR_PASSWORD, NOT_AUTHORIZED = 0x86, 0x87


@pytest.fixture
def stored(database: Database, monkeypatch: pytest.MonkeyPatch) -> StoredProviders:
    """The stored providers, which the environment does not override."""
    monkeypatch.delenv("SLUICEMQ_AUTH_PROVIDERS", raising=False)
    StoredCredentials(database).add(
        BasicCredentials(name="ann", username="ann", password_hash=hash_password(b"right"))
    )
    return StoredProviders(database)


@pytest.mark.integration
async def test_a_provider_is_switched_on_and_off(stored: StoredProviders, open_gateway) -> None:
    harness = await open_gateway()
    early = await harness.accept("early")
    assert harness.access.in_force == Authentication((), "none")
    await asyncio.to_thread(stored.put_order, ["basic"])
    await harness.look()
    assert harness.access.in_force == Authentication(("basic",), "database")
    assert await harness.code(harness.connect("stranger")) == NOT_AUTHORIZED
    assert (
        await harness.code(harness.connect("ann", user_name="ann", password=b"wrong"))
        == BAD_USER_NAME_OR_PASSWORD
    )
    await harness.accept("ann", user_name="ann", password=b"right")
    assert harness.state(early) is State.CONNECTED
    await asyncio.to_thread(stored.put_order, [])
    await harness.look()
    await harness.accept("stranger")


async def test_an_unusable_chain_leaves_the_previous_one_active(
    stored: StoredProviders, open_gateway, monkeypatch: pytest.MonkeyPatch
) -> None:
    harness = await open_gateway()
    await asyncio.to_thread(stored.put_order, ["basic"])
    await harness.look()
    # This gateway's local configuration names a missing file.
    monkeypatch.setenv("SLUICEMQ_AUTH_JWT_SECRET_FILE", "/nowhere/secret")
    await asyncio.to_thread(stored.put_settings, "jwt", {"jwks_url": "https://keys.example/jwks"})
    await asyncio.to_thread(stored.put_order, ["jwt"])
    await harness.look()
    in_force = harness.access.in_force
    assert (in_force.providers, in_force.source) == (("basic",), "database")
    assert "one of secret" in (in_force.error or "")
    assert await harness.code(harness.connect("stranger")) == NOT_AUTHORIZED
    await asyncio.to_thread(stored.put_order, ["basic"])
    await harness.look()
    assert harness.access.in_force == Authentication(("basic",), "database")


async def test_the_stored_chain_applies_from_startup(stored: StoredProviders, open_gateway) -> None:
    await asyncio.to_thread(stored.put_order, ["basic"])
    harness = await open_gateway()
    assert harness.access.in_force == Authentication(("basic",), "database")
    assert await harness.code(harness.connect("stranger")) == NOT_AUTHORIZED


async def test_a_running_authentication_finishes_on_the_previous_chain() -> None:
    class Closable(FakeProvider):
        is_closed = asyncio.Event()

        async def close(self) -> None:
            self.is_closed.set()

    former = Closable()
    harness = Guarded(former)
    waiting = harness.connect("early", user_name="ann", password=b"x")
    await former.until_asked(1)
    harness.access._authenticator.replace(Chain([Quick(lambda _: Failure("nobody comes in"))]))
    assert (
        await harness.code(harness.connect("late", user_name="ann", password=b"x"))
        == BAD_USER_NAME_OR_PASSWORD
    )
    assert not former.is_closed.is_set()
    former.answers[0].set_result(Success(ClientType.DEVICE, NO_RULES, "played"))
    await former.is_closed.wait()
    harness.grant()
    assert await harness.code(waiting) == 0
    await harness.access.close()
