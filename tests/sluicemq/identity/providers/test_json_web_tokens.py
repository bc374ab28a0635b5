"""The JWT provider: required claims and granted permissions."""

import time
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ed25519

from sluicemq.contracts.login import Login
from sluicemq.identity.answers import ClientType, Failure, Rules, Success
from sluicemq.identity.providers.signing_keys import SigningKeys, public_key, shared_secret
from tests.sluicemq.identity.providers.tokens import (
    EC_KEY,
    LATER,
    PEM,
    RSA_KEY,
    SECRET,
    judge,
    pem_of,
    signed,
    with_hmac,
)


@pytest.mark.parametrize(
    ("keys", "key", "algorithm"),
    [
        (shared_secret(SECRET * 2, ["HS512", "HS256"]), SECRET * 2, "HS512"),
        (public_key(PEM, ["RS256", "PS256"]), RSA_KEY, "RS256"),
        (public_key(PEM, ["RS256", "PS256"]), RSA_KEY, "PS256"),
        (public_key(pem_of(EC_KEY), ["ES256"]), EC_KEY, "ES256"),
    ],
)
async def test_a_valid_token_is_accepted(keys: SigningKeys, key: Any, algorithm: str) -> None:
    answer = await judge(signed(key, algorithm, sub="sensor-7"), keys)
    assert answer == Success(ClientType.DEVICE, Rules(), "jwt:sensor-7", username="", expires_at=LATER)


async def test_edwards_keys() -> None:
    key = ed25519.Ed25519PrivateKey.generate()
    assert isinstance(await judge(signed(key, "EdDSA"), public_key(pem_of(key), ["EdDSA"])), Success)


async def test_claims_set_client_type_and_rules() -> None:
    token = signed(client_type="APPLICATION", publish=["up/${clientid}/.*"], subscribe=[])
    answer = await judge(token)
    assert isinstance(answer, Success)
    assert answer.client_type is ClientType.APPLICATION
    assert answer.rules == Rules(publish=("up/${clientid}/.*",), subscribe=())


async def test_claim_names_and_default_rules_are_configurable() -> None:
    answer = await judge(
        signed(kind="APPLICATION", may_send=["a"], publish=["not looked at"]),
        client_type_claim="kind",
        publish_claim="may_send",
        subscribe_claim="may_read",
        rules=Rules(publish=("x",), subscribe=("b",)),
    )
    assert isinstance(answer, Success)
    assert answer.client_type is ClientType.APPLICATION
    assert answer.rules == Rules(publish=("a",), subscribe=("b",))


@pytest.mark.parametrize(
    "claims",
    [
        {"client_type": "ADMIN"},
        {"client_type": ["DEVICE"]},
        {"client_type": None},
        {"publish": "everything"},
        {"publish": [1]},
        {"subscribe": {"a": "b"}},
        {"publish": ["("]},
        {"subscribe": ["${other}"]},
    ],
)
async def test_malformed_claims_are_rejected(claims: dict[str, Any]) -> None:
    assert isinstance(await judge(signed(**claims)), Failure)


@pytest.mark.parametrize(
    ("exp", "until"), [(LATER + 0.5, LATER + 0.5), (10**30, 253_402_300_799), (10**400, 253_402_300_799)]
)
async def test_expiry_is_reported(exp: float, until: float) -> None:
    answer = await judge(with_hmac({"alg": "HS256"}, {"exp": exp}, SECRET.encode()))
    assert isinstance(answer, Success)
    assert answer.expires_at == until


async def test_expiry_includes_the_leeway() -> None:
    answer = await judge(signed(exp=int(time.time()) - 5), leeway=60.0)
    assert isinstance(answer, Success)
    assert answer.expires_at is not None
    assert answer.expires_at > time.time()


def from_now(claims: dict[str, Any]) -> dict[str, Any]:
    """Treat numeric claims as seconds from now, since a test may run long after collection."""
    now = int(time.time())
    return {name: now + value if type(value) is int else value for name, value in claims.items()}


@pytest.mark.parametrize(
    ("claims", "requirements"),
    [
        ({"exp": -60}, {}),
        ({"exp": None}, {}),
        ({"exp": "soon"}, {}),
        ({"exp": True}, {}),
        ({"nbf": 3_600}, {}),
        ({"nbf": "later"}, {}),
        ({"iat": 3_600}, {}),
        ({}, {"issuer": "mill"}),
        ({"iss": "other"}, {"issuer": "mill"}),
        ({"iss": ["mill"]}, {"issuer": "mill"}),
        ({"iss": "mil"}, {"issuer": "mill"}),
        ({}, {"audience": "mqtt"}),
        ({"aud": "web"}, {"audience": "mqtt"}),
        ({"aud": ["web", "mqt"]}, {"audience": "mqtt"}),
        ({"aud": "web"}, {}),
    ],
    ids=str,
)
async def test_invalid_times_issuer_or_audience_are_rejected(
    claims: dict[str, Any], requirements: dict[str, Any]
) -> None:
    assert isinstance(
        await judge(
            with_hmac({"alg": "HS256"}, {"exp": LATER, **from_now(claims)}, SECRET.encode()), **requirements
        ),
        Failure,
    )


@pytest.mark.parametrize(
    ("claims", "requirements"),
    [
        ({"exp": -5}, {"leeway": 60.0}),
        ({"nbf": 5}, {"leeway": 60.0}),
        ({"iss": "mill"}, {"issuer": "mill"}),
        ({"aud": ["web", "mqtt"]}, {"audience": "mqtt"}),
        ({"exp": None}, {"must_expire": False}),
    ],
    ids=str,
)
async def test_valid_times_issuer_and_audience_are_accepted(
    claims: dict[str, Any], requirements: dict[str, Any]
) -> None:
    said = {name: value for name, value in {"exp": LATER, **from_now(claims)}.items() if value is not None}
    assert isinstance(await judge(jwt.encode(said, jwt.Key.load(SECRET, "HS256")), **requirements), Success)


@pytest.mark.parametrize(
    ("claims", "client", "is_good"),
    [
        ({"sub": "ann", "cid": "c1"}, {"username": "ann"}, True),
        ({"sub": "ann", "cid": ["c0", "c1"]}, {"username": "ann"}, True),
        ({"sub": "ann", "cid": "c2"}, {"username": "ann"}, False),
        ({"sub": "ann", "cid": "c1"}, {"username": "bob"}, False),
        ({"sub": "ann", "cid": "c1"}, {}, False),
        ({"sub": "ann"}, {"username": "ann"}, False),
        ({"cid": "c1"}, {"username": "ann"}, False),
        ({"sub": "", "cid": "c1"}, {"username": ""}, False),
        ({"sub": "${username}", "cid": "c1"}, {"username": "ann"}, False),
        ({"sub": "c1", "cid": "c1"}, {"username": "${clientid}"}, False),
        ({"sub": "annx", "cid": "c1"}, {"username": "ann"}, False),
        ({"sub": "ann", "cid": "c1"}, {"username": "ann", "is_id_assigned": True}, False),
        ({"sub": "ann", "cid": "c1"}, {"username": "Ann"}, False),
        ({"sub": "ann", "cid": {"c1": True}}, {"username": "ann"}, False),
    ],
    ids=str,
)
async def test_claims_must_match_the_client(
    claims: dict[str, Any], client: dict[str, Any], is_good: bool
) -> None:
    # Signed by hand: the library would not make a token with some of these.
    token = with_hmac({"alg": "HS256"}, {"exp": LATER, **claims}, SECRET.encode())
    answer = await judge(token, claims={"sub": "${username}", "cid": "${clientid}"}, **client)
    assert isinstance(answer, Success if is_good else Failure)
    if isinstance(answer, Success):
        assert answer.username == "ann"


async def test_a_claim_can_be_a_fixed_text() -> None:
    assert isinstance(await judge(signed(tenant="north"), claims={"tenant": "north"}), Success)
    assert isinstance(await judge(signed(tenant="south"), claims={"tenant": "north"}), Failure)


async def test_a_user_name_without_a_claim_check_is_not_verified() -> None:
    answer = await judge(signed(sub="ann"), username="boss")
    assert isinstance(answer, Success)
    assert answer.username == ""


async def test_no_result_reveals_the_token() -> None:
    token = signed(sub="bad\nline")
    for answer in (await judge(token), await judge(token, issuer="mill"), await judge(token[:-3] + "AAA")):
        assert token[:20] not in repr(answer)
        assert "\n" not in repr(answer).replace("\\n", "")
    assert "\n" not in (await judge(token)).who  # type: ignore[union-attr]


async def test_a_renewed_token_is_the_same_login_and_no_other_holder_is():
    async def login(**claims):
        answer = await judge(signed(**claims))
        return Login(answer.who, answer.subject)

    subs = ("ann", "bob", "x" * 100, "x" * 101, "x" * 102, "a\n", "b\n", "\ud800")
    logins = [await login(sub=sub) for sub in subs]
    renewed = [await login(sub=sub, jti="again") for sub in subs]
    assert [[one.admits(other) for other in renewed] for one in logins] == [
        [a == b for a in subs] for b in subs
    ]
