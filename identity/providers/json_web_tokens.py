"""Authenticates clients by a JSON Web Token in the password field; its claims carry their permissions.

PyJWT verifies the token. The configuration, never the token, determines the checks, keys and allowed algorithms. A
password that is not a JWT goes to the next provider; an invalid JWT rejects the client.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import jwt

from identity.answers import NO_RULES, Answer, Failure, Rules, Skipped, Success
from identity.attempt import ConnectAttempt
from identity.errors import InvalidError
from identity.providers.placeholders import fill, placeholders_in
from identity.providers.remote_keys import KeysUnavailableError
from identity.providers.signing_keys import SigningKeys
from identity.providers.statements import stated_client_type, stated_end, stated_rules

_MAX_TOKEN = 16_384  # bytes; bounds the cost of parsing an unverified token


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenRequirements:
    """The required claims, and the names of those that carry permissions."""

    issuer: str | None = None
    """The required `iss`; None accepts any."""
    audience: str | None = None
    """The value required in `aud`; None rejects tokens that have an audience (RFC 7519, section 4.1.3)."""
    leeway: float = 0.0
    """Allowed clock skew in seconds."""
    must_expire: bool = True
    """Whether a token without `exp` is rejected."""
    claims: Mapping[str, str] = field(default_factory=dict)
    """Required claims and their values, which may contain `${username}` or `${clientid}`."""
    client_type_claim: str = "client_type"
    """The claim that holds DEVICE (the default) or APPLICATION."""
    publish_claim: str = "publish"
    """The claim that lists the publish rules."""
    subscribe_claim: str = "subscribe"
    """The claim that lists the subscribe rules."""
    rules: Rules = NO_RULES
    """Used if the token lacks those claims; unrestricted by default."""


class JwtProvider:
    """Authenticates clients by the JWT in their password."""

    name = "jwt"

    def __init__(self, keys: SigningKeys, requirements: TokenRequirements) -> None:
        """Takes ownership of `keys`."""
        self._keys = keys
        self._requirements = requirements

    async def authenticate(self, attempt: ConnectAttempt) -> Answer:
        """Accept a valid token, reject an invalid one, and skip any other password."""
        token = attempt.password
        if not token:
            return Skipped("the client has no password")
        if len(token) > _MAX_TOKEN:
            return Skipped(f"the password exceeds the token size limit of {_MAX_TOKEN} bytes")
        header = _header(token)
        if header is None:
            return Skipped("the password is not a JSON Web Token")
        try:
            claims = await self._verified(token, header)
            self._check_claims(claims, attempt)
            return self._success(claims, attempt)
        except KeysUnavailableError as error:
            return Failure(str(error), is_temporary=True)
        except (jwt.PyJWTError, InvalidError) as error:
            return Failure(f"invalid token: {error}")

    async def _verified(self, token: bytes, header: Mapping[str, Any]) -> Mapping[str, Any]:
        """Verify the signature, times, issuer and audience, and return the claims."""
        algorithm = header.get("alg")
        if not isinstance(algorithm, str) or algorithm not in self._keys.algorithms:
            raise InvalidError(f"algorithm {algorithm!r:.40} is not allowed")
        kid = header.get("kid")
        key = await self._keys.find(kid, algorithm)
        if key is None:
            raise InvalidError(f"there is no key {kid!r:.100} for {algorithm}")
        requirements = self._requirements
        wanted = {"exp": requirements.must_expire, "iss": requirements.issuer, "aud": requirements.audience}
        claims: Mapping[str, Any] = jwt.decode(
            token,
            # Bound to the algorithm that it was selected for.
            jwt.Key.load(key, algorithm),
            issuer=requirements.issuer,
            audience=requirements.audience,
            leeway=requirements.leeway,
            options={
                "require": [name for name, is_wanted in wanted.items() if is_wanted],
                "enforce_minimum_key_length": True,
            },
        )
        return claims

    def _check_claims(self, claims: Mapping[str, Any], attempt: ConnectAttempt) -> None:
        for name, template in self._requirements.claims.items():
            wanted = fill(template, _names_of(attempt))
            claim = claims.get(name)
            values = claim if isinstance(claim, list) else [claim]
            if not wanted or wanted not in values:
                raise InvalidError(f"claim {name!r} does not match {template} for this client")

    def _success(self, claims: Mapping[str, Any], attempt: ConnectAttempt) -> Success:
        requirements = self._requirements
        subject = claims.get("sub")
        end = stated_end(claims, "exp")
        return Success(
            stated_client_type(claims, requirements.client_type_claim),
            stated_rules(
                claims, requirements.publish_claim, requirements.subscribe_claim, requirements.rules
            ),
            f"jwt:{subject:.100}" if isinstance(subject, str) and subject.isprintable() else "jwt",
            # The user name is unverified unless a claim was checked against it.
            username=attempt.username if self._proves_username() else "",
            expires_at=None if end is None else end + requirements.leeway,
        )

    def _proves_username(self) -> bool:
        return any("username" in placeholders_in(template) for template in self._requirements.claims.values())

    async def close(self) -> None:
        """Close the key source."""
        await self._keys.close()


def _header(token: bytes) -> Mapping[str, Any] | None:
    """The unverified header; None if this is not a JWT."""
    try:
        header: Mapping[str, Any] = jwt.get_unverified_header(token)
    except (jwt.PyJWTError, ValueError, RecursionError):
        return None
    return header


def _names_of(attempt: ConnectAttempt) -> Mapping[str, str | None]:
    # A token cannot have been issued for an id that the gateway assigned.
    return {
        "username": attempt.username,
        "clientid": None if attempt.is_id_assigned else attempt.client_id,
    }
