"""Enhanced authentication through the core: a real provider of SCRAM, and a client that speaks it."""

import asyncio

import pytest
from scramp import ScramClient

from edge.gateway.connections.connection import Connection
from edge.mqtt.packets import Auth, ConnAck, Disconnect, Packet
from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from edge.mqtt.writing import write_packet
from sluicemq.identity.answers import ClientType, Rules
from sluicemq.identity.credentials import ScramCredentials
from sluicemq.identity.passwords import scram_verifiers
from sluicemq.identity.providers.scram import ScramProvider
from tests.edge.gateway.access.harness import V5, Guarded, until

METHOD = "SCRAM-SHA-256"
VERIFIERS = scram_verifiers("pencil")


class Known:
    """The credentials of one user."""

    rules = Rules(publish=("up/${username}/.*",))

    def scram(self, username: str) -> ScramCredentials | None:
        if username != "ann":
            return None
        return ScramCredentials(
            name="ann",
            username="ann",
            verifiers=VERIFIERS,
            client_type=ClientType.APPLICATION,
            rules=self.rules,
        )


def ann() -> ScramClient:
    """The user's side."""
    return ScramClient([METHOD], "ann", "pencil")


class Speaker:
    """A client that speaks SCRAM."""

    def __init__(self, harness: Guarded, client: ScramClient) -> None:
        self.harness = harness
        self.client = client
        self.connection: Connection | None = None

    def connect(self) -> Connection:
        """CONNECT with the first message."""
        properties = _properties(self.client.get_client_first())
        self.connection = self.harness.connect(properties=properties)
        return self.connection

    def send(self, reason: int, message: str | None) -> None:
        """AUTH."""
        assert self.connection is not None
        self.connection.data_received(write_packet(Auth(reason, _properties(message)), V5))

    async def packet(self) -> Packet:
        """The next packet that comes."""
        assert self.connection is not None
        return await self.harness.packet(self.connection)

    async def respond(self) -> None:
        """Answer the challenge."""
        challenge = await self.packet()
        assert isinstance(challenge, Auth)
        assert challenge.reason_code == ReasonCode.CONTINUE_AUTHENTICATION
        assert challenge.properties.authentication_method == METHOD
        data = challenge.properties.authentication_data
        assert data is not None
        self.client.set_server_first(data.decode())
        self.send(ReasonCode.CONTINUE_AUTHENTICATION, self.client.get_client_final())

    def check(self, properties: Properties) -> None:
        """Verify the server's proof."""
        assert properties.authentication_method == METHOD
        data = properties.authentication_data
        assert data is not None
        self.client.set_server_final(data.decode())


def _properties(message: str | None) -> Properties:
    data = None if message is None else message.encode()
    return Properties(authentication_method=METHOD, authentication_data=data)


def scram_harness() -> Guarded:
    """Clients that are authenticated only by SCRAM."""
    return Guarded(ScramProvider(Known(), b"a secret of some length"))


async def inside(harness: Guarded) -> Speaker:
    """An accepted client."""
    speaker = Speaker(harness, ann())
    speaker.connect()
    await speaker.respond()
    await until(lambda: harness.words() == ["ConnectRequested"])
    harness.grant()
    connack = await speaker.packet()
    assert isinstance(connack, ConnAck)
    speaker.check(connack.properties)
    return speaker


@pytest.mark.mqtt(v5="4.12.0-2 4.12.0-5")
async def test_scram_authenticates_both_sides() -> None:
    harness = scram_harness()
    speaker = await inside(harness)
    connection = speaker.connection
    assert connection is not None
    assert connection.client_type == "APPLICATION"
    assert connection.permissions is not None
    assert connection.permissions.publish("up/ann/1") is not None  # the authenticated name: CONNECT had none
    assert connection.permissions.publish("up/bob/1") is None


@pytest.mark.mqtt(v5="4.12.0-4")
@pytest.mark.parametrize(("username", "password"), [("ann", "wrong"), ("bob", "pencil")])
async def test_a_client_without_a_valid_proof_is_rejected(username: str, password: str) -> None:
    harness = scram_harness()
    speaker = Speaker(harness, ScramClient([METHOD], username, password))
    connection = speaker.connect()
    await speaker.respond()
    await until(lambda: harness.state(connection) is State.CLOSED)
    assert await harness.code(connection) == ReasonCode.NOT_AUTHORIZED
    assert harness.said == []


async def test_an_unknown_method_is_rejected() -> None:
    harness = scram_harness()
    connection = harness.connect(properties=Properties(authentication_method="nobody knows it"))
    await until(lambda: harness.state(connection) is State.CLOSED)
    assert await harness.code(connection) == ReasonCode.BAD_AUTHENTICATION_METHOD


async def test_an_unexpected_auth_is_a_protocol_error() -> None:
    harness = scram_harness()
    speaker = await inside(harness)
    speaker.send(ReasonCode.CONTINUE_AUTHENTICATION, "c=biws")
    ended = await speaker.packet()
    assert isinstance(ended, Disconnect)
    assert ended.reason_code == ReasonCode.PROTOCOL_ERROR


async def test_an_abandoned_exchange_leaves_no_state() -> None:
    harness = scram_harness()
    speaker = Speaker(harness, ann())
    connection = speaker.connect()
    await speaker.packet()
    connection.eof_received()
    await harness.access.close()
    assert harness.said == []
    assert len(asyncio.all_tasks()) == 1


async def test_reauthentication_on_an_open_connection() -> None:
    harness = scram_harness()
    speaker = await inside(harness)
    assert speaker.connection is not None
    Known.rules, before = Rules(publish=()), Known.rules
    try:
        speaker.client = ann()
        speaker.send(ReasonCode.RE_AUTHENTICATE, speaker.client.get_client_first())
        await speaker.respond()
        done = await speaker.packet()
    finally:
        Known.rules = before
    assert isinstance(done, Auth)
    assert done.reason_code == ReasonCode.SUCCESS
    speaker.check(done.properties)
    assert speaker.connection.permissions is not None
    assert speaker.connection.permissions.publish("up/ann/1") is None
    assert harness.dropped == [speaker.connection]


@pytest.mark.mqtt(v5="4.12.1-2")
@pytest.mark.parametrize(("username", "password"), [("ann", "wrong"), ("bob", "pencil")])
async def test_failed_reauthentication_disconnects(username: str, password: str) -> None:
    harness = scram_harness()
    speaker = await inside(harness)
    speaker.client = ScramClient([METHOD], username, password)
    speaker.send(ReasonCode.RE_AUTHENTICATE, speaker.client.get_client_first())
    if username == "ann":
        await speaker.respond()
    ended = await speaker.packet()
    assert isinstance(ended, Disconnect)
    assert ended.reason_code == ReasonCode.NOT_AUTHORIZED
