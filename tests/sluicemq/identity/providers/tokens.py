"""Valid and forged test tokens, and a provider to verify them."""

import base64
import hmac
import json
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from sluicemq.identity.answers import Answer
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.providers.json_web_tokens import JwtProvider, TokenRequirements
from sluicemq.identity.providers.signing_keys import SigningKeys, shared_secret

SECRET = "a secret of thirty-two bytes, or more"
RSA_KEY = rsa.generate_private_key(public_exponent=65537, key_size=2048)
OTHER_RSA_KEY = rsa.generate_private_key(public_exponent=65537, key_size=2048)
EC_KEY = ec.generate_private_key(ec.SECP256R1())
PEM = RSA_KEY.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
LATER = 4_102_444_800
"""A Unix time in 2100; fixed, so that it does not depend on when tests are collected."""


def pem_of(key: Any) -> bytes:
    return bytes(key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo))


async def judge(
    token: str | bytes | None,
    keys: SigningKeys | None = None,
    *,
    client_id: str = "c1",
    username: str | None = None,
    is_id_assigned: bool = False,
    **requirements: Any,
) -> Answer:
    """The provider's result for a CONNECT with this password."""
    password = token.encode() if isinstance(token, str) else token
    provider = JwtProvider(keys or shared_secret(SECRET, ["HS256"]), TokenRequirements(**requirements))
    attempt = ConnectAttempt(client_id, username, password, is_id_assigned=is_id_assigned)
    return await provider.authenticate(attempt)


def signed(
    key: Any = SECRET, algorithm: str = "HS256", headers: dict[str, Any] | None = None, **claims: Any
) -> str:
    return jwt.encode({"exp": LATER, **claims}, jwt.Key.load(key, algorithm), headers=headers)


def part(value: Any) -> str:
    raw = value if isinstance(value, bytes) else json.dumps(value).encode()
    return base64.urlsafe_b64encode(raw).rstrip(b"=").decode()


def with_hmac(header: dict[str, Any], claims: dict[str, Any], secret: bytes) -> str:
    """Sign a token directly, for cases that the library rejects."""
    body = f"{part(header)}.{part(claims)}"
    return f"{body}.{part(hmac.digest(secret, body.encode(), 'sha256'))}"
