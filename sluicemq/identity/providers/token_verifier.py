"""Verifies JSON Web Tokens with PyJWT, for MQTT clients and for single sign-on.

The configuration, never the token, determines the checks, keys and allowed algorithms.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import jwt

from sluicemq.identity.errors import InvalidError
from sluicemq.identity.providers.signing_keys import SigningKeys

MAX_TOKEN_BYTES = 16_384
"""Bounds the cost of parsing an unverified token."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RegisteredClaims:
    """What the claims of RFC 7519 must say."""

    issuer: str | None = None
    """The required `iss`; None accepts any."""
    audience: str | None = None
    """The value required in `aud`; None rejects tokens that have an audience (RFC 7519, section 4.1.3)."""
    leeway: float = 0.0
    """Allowed clock skew in seconds."""
    must_expire: bool = True
    """Whether a token without `exp` is rejected."""


def header_of(token: bytes) -> Mapping[str, Any] | None:
    """The unverified header; None if this is not a JWT."""
    try:
        header: Mapping[str, Any] = jwt.get_unverified_header(token)
    except jwt.PyJWTError, ValueError, RecursionError:
        return None
    return header


def unverified_claims(token: bytes) -> Mapping[str, Any]:
    """What a token claims, which anybody can have written; empty if it is malformed."""
    try:
        claims: Mapping[str, Any] = jwt.decode(token, options={"verify_signature": False})
    except jwt.PyJWTError, ValueError, RecursionError:
        return {}
    return claims


async def verified_claims(
    token: bytes, header: Mapping[str, Any], keys: SigningKeys, required: RegisteredClaims
) -> Mapping[str, Any]:
    """Verify the signature, times, issuer and audience, and return the claims.

    Raises:
        InvalidError: One of them is wrong.
        KeysUnavailableError: Remote keys cannot be fetched.
    """
    algorithm = header.get("alg")
    if not isinstance(algorithm, str) or algorithm not in keys.algorithms:
        raise InvalidError(f"algorithm {algorithm!r:.40} is not allowed")
    kid = header.get("kid")
    key = await keys.find(kid, algorithm)
    if key is None:
        raise InvalidError(f"there is no key {kid!r:.100} for {algorithm}")
    wanted = {"exp": required.must_expire, "iss": required.issuer, "aud": required.audience}
    try:
        claims: Mapping[str, Any] = jwt.decode(
            token,
            # Bound to the algorithm that it was selected for.
            jwt.Key.load(key, algorithm),
            issuer=required.issuer,
            audience=required.audience,
            leeway=required.leeway,
            options={
                "require": [name for name, is_wanted in wanted.items() if is_wanted],
                "enforce_minimum_key_length": True,
            },
        )
    except jwt.PyJWTError as error:
        raise InvalidError(str(error)) from None
    return claims
