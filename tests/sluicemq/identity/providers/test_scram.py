"""SCRAM against kafka-python's independent client, and against protocol violations."""

import dataclasses
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from kafka.net.sasl.scram import ScramClient as ForeignClient
from scramp import ScramClient

from sluicemq.identity.answers import ClientType, Failure, Rules, Skipped, Success
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.conversation import Challenge, Proven
from sluicemq.identity.credentials import ScramCredentials
from sluicemq.identity.errors import DatabaseUnavailableError
from sluicemq.identity.passwords import SCRAM_MECHANISMS, scram_verifiers
from sluicemq.identity.providers.scram import ScramConversation, ScramProvider

SECRET = b"sixteen random b"
ATTEMPT = ConnectAttempt("c1")


class Stored:
    """A fake credentials lookup."""

    def __init__(self, *users: ScramCredentials) -> None:
        self.users = {user.username: user for user in users}
        self.is_down = False

    def scram(self, username: str) -> ScramCredentials | None:
        if self.is_down:
            raise DatabaseUnavailableError("sqlite://", "it is away")
        return self.users.get(username)


def user(username: str, password: str, *mechanisms: str, **more: Any) -> ScramCredentials:
    made = scram_verifiers(password)
    verifiers = {mechanism: made[mechanism] for mechanism in mechanisms or SCRAM_MECHANISMS}
    return ScramCredentials(name=f"for {username}", username=username, verifiers=verifiers, **more)


ANN = user("ann", "a good password", client_type=ClientType.APPLICATION, rules=Rules(publish=("a",)), id=3)
STORED = Stored(ANN, user("bob", "another one", "SCRAM-SHA-512"))


def new_conversation(
    method: str = "SCRAM-SHA-256", attempt: ConnectAttempt = ATTEMPT, username: str | None = None
) -> ScramConversation:
    return ScramProvider(STORED, SECRET).new_conversation(method, attempt, username)


async def played(conversation: ScramConversation, client: ForeignClient) -> Proven | Failure:
    """The whole conversation; the client checks the server's proof."""
    challenge = await conversation.start(client.first_message())
    if isinstance(challenge, Failure):
        return challenge
    client.process_server_first_message(challenge.data)
    end = await conversation.respond(client.final_message())
    if isinstance(end, Proven):
        client.process_server_final_message(end.data)
    return end


async def challenge_for(
    username: str, method: str = "SCRAM-SHA-256", secret: bytes = SECRET
) -> dict[str, str]:
    """The attributes of the server-first message."""
    conversation = ScramProvider(STORED, secret).new_conversation(method, ATTEMPT)
    challenge = await conversation.start(f"n,,n={username},r=abc".encode())
    assert isinstance(challenge, Challenge)
    return dict(part.split("=", 1) for part in challenge.data.decode().split(","))


# Accepted and rejected clients


@pytest.mark.parametrize("method", SCRAM_MECHANISMS)
async def test_mutual_authentication_with_a_third_party_client(method: str) -> None:
    end = await played(new_conversation(method), ForeignClient("ann", "a good password", method))
    assert isinstance(end, Proven)
    assert end.success == Success(
        ClientType.APPLICATION, Rules(publish=("a",)), "scram:for ann", credentials_id=3, username="ann"
    )


@pytest.mark.parametrize(
    ("username", "password", "method"),
    [
        ("ann", "a wrong password", "SCRAM-SHA-256"),
        ("ann", "a good passworD", "SCRAM-SHA-512"),
        ("nobody", "a good password", "SCRAM-SHA-256"),
        ("bob", "another one", "SCRAM-SHA-256"),  # has a verifier for the other mechanism only
        ("Ann", "a good password", "SCRAM-SHA-256"),
    ],
)
async def test_invalid_credentials_fail_identically_at_the_proof(
    username: str, password: str, method: str
) -> None:
    end = await played(new_conversation(method), ForeignClient(username, password, method))
    assert isinstance(end, Failure)
    assert end.reason == (
        "scram: invalid proof: unknown user or wrong password (The client keys don't match.: invalid-proof)"
    )
    assert not end.is_temporary


async def test_names_and_passwords_are_prepared_and_escaped() -> None:
    """SASLprep and the escapes of RFC 5802, by another client that knows them."""
    stored = Stored(user("a=b,IX", "Password IX"))
    conversation = ScramProvider(stored, SECRET).new_conversation("SCRAM-SHA-256", ATTEMPT)
    client = ScramClient(["SCRAM-SHA-256"], "a=b,\u2168", "Pass\u00adword\u00a0\u2168")
    challenge = await conversation.start(client.get_client_first().encode())
    assert isinstance(challenge, Challenge)
    client.set_server_first(challenge.data.decode())
    end = await conversation.respond(client.get_client_final().encode())
    assert isinstance(end, Proven)
    client.set_server_final(end.data.decode())
    assert end.success.username == "a=b,IX"


async def test_a_connect_without_a_method_is_skipped() -> None:
    answer = await ScramProvider(STORED, SECRET).authenticate(ConnectAttempt("c1", "ann", b"a good password"))
    assert isinstance(answer, Skipped)


# User enumeration


@pytest.mark.parametrize("method", SCRAM_MECHANISMS)
async def test_the_challenge_does_not_reveal_whether_a_user_exists(method: str) -> None:
    known, unknown = await challenge_for("ann", method), await challenge_for("nobody", method)
    assert known.keys() == unknown.keys()
    assert known["i"] == unknown["i"]
    for attribute in ("s", "r"):
        assert len(known[attribute]) == len(unknown[attribute])
    # Known or not, each name has its own salt, stable across attempts and gateways.
    assert (await challenge_for("ann", method))["s"] == known["s"]
    assert (await challenge_for("nobody", method))["s"] == unknown["s"]
    assert (await challenge_for("nobody2", method))["s"] != unknown["s"]
    assert (await challenge_for("nobody", method, b"another secret !"))["s"] != unknown["s"]


async def test_a_name_without_this_mechanism_looks_unknown() -> None:
    salts = [(await challenge_for("bob", method))["s"] for method in SCRAM_MECHANISMS for _ in range(2)]
    assert salts[0] == salts[1]
    assert salts[2] == salts[3]
    assert salts[0] != salts[2]


async def test_challenges_are_never_the_same() -> None:
    nonces = {(await challenge_for("ann"))["r"] for _ in range(20)}
    assert len(nonces) == 20
    assert all(nonce.startswith("abc") and len(nonce) > 30 for nonce in nonces)


# Protocol violations


async def test_a_replayed_exchange_fails() -> None:
    client = ForeignClient("ann", "a good password", "SCRAM-SHA-256")
    first = client.first_message()
    challenge = await new_conversation().start(first)
    assert isinstance(challenge, Challenge)
    client.process_server_first_message(challenge.data)
    final = client.final_message()
    other = new_conversation()
    await other.start(first)
    assert isinstance(await other.respond(final), Failure)


async def test_out_of_order_steps_fail() -> None:
    client = ForeignClient("ann", "a good password", "SCRAM-SHA-256")
    conversation = new_conversation()
    assert isinstance(await conversation.respond(b"c=biws,r=x,p=AAAA"), Failure)
    challenge = await conversation.start(client.first_message())
    assert isinstance(challenge, Challenge)
    client.process_server_first_message(challenge.data)
    assert isinstance(await conversation.respond(client.final_message()), Proven)
    assert isinstance(await conversation.respond(client.final_message()), Failure)

    for first in (b"nonsense", b"n,,n=ann,r=abc"):
        again = new_conversation()
        await again.start(first)
        assert isinstance(await again.start(b"n,,n=ann,r=abc"), Failure)
        assert isinstance(await again.respond(client.final_message()), Failure)


async def test_a_wrong_proof_has_no_second_try() -> None:
    client = ForeignClient("ann", "a good password", "SCRAM-SHA-256")
    conversation = new_conversation()
    challenge = await conversation.start(client.first_message())
    assert isinstance(challenge, Challenge)
    client.process_server_first_message(challenge.data)
    final = client.final_message()
    assert isinstance(await conversation.respond(final[:-8] + b"AAAAAAA="), Failure)
    assert isinstance(await conversation.respond(final), Failure)


@pytest.mark.parametrize(
    "first",
    [
        None,
        b"",
        b"\xff",
        b"n,,n=ann",
        b"n,,r=abc",
        b"n,,n=,r=abc",
        b"n,,n=ann,r=",
        b"n,,n=a=b,r=abc",
        b"n,,n=an\x00n,r=abc",
        b"n,,m=x,n=ann,r=abc",
        b"n,,n=ann,n=bob,r=abc",
        b"n,a=bob,n=ann,r=abc",
        b"p=tls-exporter,,n=ann,r=abc",
        b"p=tls-unique,,n=ann,r=abc",
        b"x,,n=ann,r=abc",
        b"n,,n=ann,r=" + b"a" * 5000,
        "n,,n=\u0627a,r=abc".encode(),
    ],
    ids=lambda first: repr(first)[:40],
)
async def test_a_malformed_first_message_fails(first: bytes | None) -> None:
    assert isinstance(await new_conversation().start(first), Failure)


@given(
    st.binary(max_size=60) | st.text(alphabet="nypcrsimaev=,\x00AZ", max_size=60).map(str.encode),
    st.binary(max_size=60),
)
async def test_arbitrary_messages_fail_without_raising(first: bytes, final: bytes) -> None:
    conversation = new_conversation()
    assert isinstance(await conversation.start(first), Challenge | Failure)
    assert isinstance(await conversation.respond(final), Failure)


@given(st.binary(max_size=100) | st.text(alphabet="crpbiws=,nAZ09+/", max_size=100).map(str.encode))
async def test_an_arbitrary_final_message_fails(final: bytes) -> None:
    conversation = new_conversation()
    assert isinstance(await conversation.start(b"n,,n=ann,r=abc"), Challenge)
    assert isinstance(await conversation.respond(final), Failure)


# User name consistency


@pytest.mark.parametrize(
    ("username", "expected"), [(None, Proven), ("ann", Proven), ("bob", Failure), ("", Failure)]
)
async def test_the_user_name_of_connect_must_be_the_same(username: str | None, expected: type) -> None:
    conversation = new_conversation(attempt=dataclasses.replace(ATTEMPT, username=username))
    assert isinstance(
        await played(conversation, ForeignClient("ann", "a good password", "SCRAM-SHA-256")), expected
    )


async def test_a_re_authentication_is_for_the_same_user() -> None:
    client = ForeignClient("ann", "a good password", "SCRAM-SHA-256")
    assert isinstance(await played(new_conversation(username="ann"), client), Proven)
    method = "SCRAM-SHA-512"
    other = ForeignClient("bob", "another one", method)
    assert isinstance(await played(new_conversation(method), other), Proven)
    other = ForeignClient("bob", "another one", method)
    assert isinstance(await played(new_conversation(method, username="ann"), other), Failure)


async def test_a_database_outage_rejects_clients() -> None:
    stored = Stored(ANN)
    stored.is_down = True
    end = (
        await ScramProvider(stored, SECRET)
        .new_conversation("SCRAM-SHA-256", ATTEMPT)
        .start(b"n,,n=ann,r=abc")
    )
    assert isinstance(end, Failure)
    assert end.is_temporary
