"""The authenticator: acceptance, ordering and rejection codes."""

import asyncio
import time
from dataclasses import replace
from typing import Any

import pytest

from edge.mqtt.packets import Will
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.contracts.session_event import APPLICATION, ConnectRequested
from sluicemq.identity.answers import ClientType, Failure, Rules, Skipped, Success
from tests.edge.gateway.access.harness import V3_1_1, V5, FakeProvider, Guarded, Quick, allowing, turns, until

SUCCESS = Success(ClientType.DEVICE, Rules(), "test")


async def test_a_session_is_requested_only_after_authentication() -> None:
    provider = FakeProvider()
    harness = Guarded(provider)
    connection = harness.connect(user_name="ann", password=b"secret")
    await provider.until_asked(1)
    assert harness.said == []
    attempt = provider.asked[0]
    assert (attempt.client_id, attempt.username, attempt.password) == ("id", "ann", b"secret")
    provider.answers[0].set_result(Success(ClientType.APPLICATION, Rules(), "test"))
    await until(lambda: len(harness.said) == 1)
    [asked] = harness.said
    assert isinstance(asked, ConnectRequested)
    assert asked.client_type == APPLICATION
    harness.grant()
    assert harness.state(connection) is State.CONNECTED
    assert connection.permissions is None


@pytest.mark.parametrize(
    ("answer", "fields", "codes"),
    [
        (Failure("wrong"), {"user_name": "ann", "password": b"x"}, (0x86, 4)),
        (Skipped("unknown"), {"user_name": "ann", "password": b"x"}, (0x86, 4)),
        (Failure("no certificate"), {}, (0x87, 5)),
        (Failure("the database is away", is_temporary=True), {"user_name": "ann"}, (0x88, 3)),
    ],
)
@pytest.mark.parametrize("version", [V5, V3_1_1])
async def test_rejected_clients_get_the_matching_connack_code(
    version: ProtocolVersion, answer: Failure | Skipped, fields: dict[str, Any], codes: tuple[int, int]
) -> None:
    harness = Guarded(Quick(lambda _: answer))
    connection = harness.connect(version=version, **fields)
    await until(lambda: harness.state(connection) is State.CLOSED)
    assert await harness.code(connection) == codes[version is V3_1_1]
    assert (harness.said, harness.counters.unauthorized, harness.counters.refused) == ([], 1, 1)


async def test_authentication_stops_when_the_client_disconnects() -> None:
    provider = FakeProvider()
    harness = Guarded(provider)
    connection = harness.connect()
    await provider.until_asked(1)
    connection.eof_received()
    async with asyncio.timeout(120):
        await provider.was_cancelled.wait()
    assert harness.said == []


async def test_an_authentication_timeout_is_reported_to_the_client() -> None:
    harness = Guarded(FakeProvider(), timeout=0.01)
    connection = harness.connect(version=V3_1_1)
    async with asyncio.timeout(120):
        await harness.over[connection].wait()
    assert await harness.code(connection) == 3


async def test_a_failing_provider_accepts_nobody() -> None:
    def broken(_: object) -> Success:
        raise RuntimeError

    harness = Guarded(Quick(broken))
    connection = harness.connect()
    await until(lambda: harness.state(connection) is State.CLOSED)
    assert await harness.code(connection) == 0x88


async def test_an_unauthenticated_client_cannot_take_over_a_session() -> None:
    provider = FakeProvider()
    harness = Guarded(provider)
    harness.connect("victim")
    await provider.until_asked(1)
    provider.answers[0].set_result(SUCCESS)
    await until(lambda: len(harness.said) == 1)
    harness.grant()
    victim = harness.registry.connected("victim")
    thief = harness.connect("victim")
    await provider.until_asked(2)
    assert harness.registry.connected("victim") is victim
    provider.answers[1].set_result(Failure("wrong"))
    await until(lambda: harness.state(thief) is State.CLOSED)
    assert harness.registry.connected("victim") is victim


async def test_the_newest_connection_wins_whichever_authenticates_first() -> None:
    provider = FakeProvider()
    harness = Guarded(provider)
    first, second = harness.connect(), harness.connect()
    await provider.until_asked(2)
    provider.answers[1].set_result(SUCCESS)
    await until(lambda: len(harness.said) == 1)
    harness.grant()
    provider.answers[0].set_result(SUCCESS)
    await until(lambda: harness.state(first) is State.CLOSED)
    assert await harness.code(first) == ReasonCode.UNSPECIFIED_ERROR  # CONNACK has no code for a takeover
    assert harness.state(second) is State.CONNECTED
    assert harness.words() == ["ConnectRequested"]


async def test_the_second_connection_takes_over_when_authenticated_in_order() -> None:
    provider = FakeProvider()
    harness = Guarded(provider)
    first, second = harness.connect(), harness.connect()
    await provider.until_asked(2)
    provider.answers[0].set_result(SUCCESS)
    await until(lambda: len(harness.said) == 1)
    harness.grant()
    provider.answers[1].set_result(SUCCESS)
    await until(lambda: harness.state(first) is State.CLOSED)
    harness.grant()
    assert harness.state(second) is State.CONNECTED


@pytest.mark.parametrize(("version", "code"), [(V5, 0x87), (V3_1_1, 5)])
@pytest.mark.parametrize("delay", [None, 60])
async def test_a_will_is_authorized_like_a_publish(
    version: ProtocolVersion, code: int, delay: int | None
) -> None:
    provider = FakeProvider()
    harness = Guarded(provider)
    success = Success(ClientType.DEVICE, Rules(publish=("mine/.*",)), "test")
    delayed = Properties(will_delay_interval=delay if version is V5 else None)
    for number, (topic, expected) in enumerate((("theirs/a", code), ("mine/a", 0))):
        connection = harness.connect(version=version, will=Will(topic, b"", properties=delayed))
        await provider.until_asked(number + 1)
        await turns(3)  # so that the CONNECT's own loop iteration cannot flush the response
        provider.answers[number].set_result(success)
        if expected == 0:
            await until(lambda: len(harness.said) == 1)
            harness.grant()
        assert await harness.code(connection) == expected


@pytest.mark.integration
async def test_a_connection_closes_when_its_credentials_expire() -> None:
    harness = Guarded(allowing(expires_at=time.time() + 1.0))
    connection = await harness.accept()
    async with asyncio.timeout(120):
        await harness.over[connection].wait()
    assert await harness.farewell(connection) == ReasonCode.NOT_AUTHORIZED


async def test_expired_credentials_are_rejected() -> None:
    harness = Guarded(allowing(expires_at=1.0))
    connection = harness.connect()
    await until(lambda: harness.state(connection) is State.CLOSED)
    assert await harness.code(connection) == 0x87
    assert harness.said == []


async def test_shutdown_closes_clients_awaiting_authentication() -> None:
    provider = FakeProvider()
    harness = Guarded(provider)
    connection = harness.connect()
    await provider.until_asked(1)
    await harness.access.close()
    assert await harness.is_closed_unanswered(connection)
    assert provider.was_cancelled.is_set()
    late = harness.connect("late")
    assert await harness.is_closed_unanswered(late)
    assert len(provider.asked) == 1


@pytest.mark.parametrize("version", [V5, V3_1_1])
async def test_concurrent_authentications_are_limited(version: ProtocolVersion) -> None:
    provider = FakeProvider()
    harness = Guarded(provider)
    authenticator = harness.access._authenticator
    authenticator._entry = replace(authenticator._entry, most_at_a_time=2)
    first, _ = harness.connect("a"), harness.connect("b")
    await provider.until_asked(2)
    assert await harness.is_closed_unanswered(harness.connect("c", version))
    first.eof_received()
    await until(lambda: len(authenticator._pending) == 1)
    harness.connect("c", version)
    await provider.until_asked(3)
    await harness.access.close()


async def test_a_client_without_an_id_is_authenticated_with_its_assigned_id() -> None:
    provider = FakeProvider()
    harness = Guarded(provider)
    connection = harness.connect("")
    await provider.until_asked(1)
    attempt = provider.asked[0]
    assert attempt.is_id_assigned
    provider.answers[0].set_result(SUCCESS)
    await until(lambda: len(harness.said) == 1)
    assert connection.client_id == attempt.client_id != ""
