"""Identifies users of the console and the API by the signed token that an OIDC proxy adds to each request.

Nothing is stored: each request brings its token, so the proxy decides when a login ends. A header that merely names
a user is never trusted, because anyone who can reach the server could send it.
"""

from collections.abc import Mapping
from typing import Any, Self

from pydantic import model_validator

from sluicemq.configuration.sections.authentication import SingleSignOnSection
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.logins import Login
from sluicemq.identity.providers.key_settings import check_keys, keys_of
from sluicemq.identity.providers.statements import stated_end
from sluicemq.identity.providers.token_verifier import (
    MAX_TOKEN_BYTES,
    RegisteredClaims,
    header_of,
    verified_claims,
)
from sluicemq.identity.roles import UserRole

USER_PREFIX = "sso:"
"""Tells such a user from a stored one of the same name, as in the audit trail."""
_LONGEST_NAME = 255  # characters


class NoRoleError(InvalidError):
    """The token is valid, but its user may not use this server."""


class SingleSignOnSettings(SingleSignOnSection):
    """Checked as soon as any of them is set."""

    @model_validator(mode="after")
    def _is_complete(self) -> Self:
        if not self.issuer or not self.audience:
            # Without an audience, the same issuer's token for any other application would log in here.
            raise ValueError("single sign-on needs both the issuer and the audience")
        check_keys(self)
        if unknown := set(self.roles.values()).difference(UserRole):
            raise ValueError(f"{min(unknown)!r} is not a role: use {', '.join(UserRole)}")
        return self


def configured_single_sign_on() -> SingleSignOn | None:
    """None if it has no settings. Raises `ConfigurationError`."""
    return SingleSignOn(SingleSignOnSettings.load()) if SingleSignOnSection.configured() else None


class SingleSignOn:
    """Use it in one event loop."""

    def __init__(self, settings: SingleSignOnSettings) -> None:
        self.header = settings.header
        self._settings = settings
        self._keys = keys_of(settings)
        self._required = RegisteredClaims(
            issuer=settings.issuer, audience=settings.audience, leeway=settings.leeway
        )
        self._roles = settings.roles or {role.value: role.value for role in UserRole}

    async def login(self, header_value: str) -> Login | None:
        """The user whose token the proxy's header has; None if it has no JWT.

        Raises:
            NoRoleError: The token gives no role.
            InvalidError: The token is invalid.
            KeysUnavailableError: The issuer's keys cannot be fetched.
        """
        token = header_value.rpartition(" ")[2].encode(errors="replace")  # after any `Bearer`
        if len(token) > MAX_TOKEN_BYTES:
            raise InvalidError(f"it is longer than {MAX_TOKEN_BYTES} bytes")
        if (header := header_of(token)) is None:
            return None
        claims = await verified_claims(token, header, self._keys, self._required)
        user = USER_PREFIX + self._name_in(claims)
        expires_at = stated_end(claims, "exp") or 0.0
        return Login(user, self._role_in(claims, user), None, epoch_ms(), int(expires_at * 1_000))

    def _name_in(self, claims: Mapping[str, Any]) -> str:
        claim = self._settings.user_claim
        name = _claim(claims, claim)
        if not isinstance(name, str) or not name.isprintable() or not 0 < len(name) <= _LONGEST_NAME:
            raise InvalidError(f"its claim {claim!r} has no user name: set SLUICEMQ_SSO_USER_CLAIM")
        # Some issuers let anyone type any address.
        if "email" in (claim, self._settings.role_claim) and claims.get("email_verified") in (False, "false"):
            raise InvalidError("its email address is not verified")
        return name

    def _role_in(self, claims: Mapping[str, Any], user: str) -> UserRole:
        claim = _claim(claims, self._settings.role_claim)
        values = claim if isinstance(claim, list) else [claim]
        given = {self._roles.get(value) for value in values if isinstance(value, str)}
        for role in UserRole:  # the highest first
            if role in given:
                return role
        raise NoRoleError(
            f"the claim {self._settings.role_claim!r} gives {user} no role: ask an administrator"
        )


def _claim(claims: Mapping[str, Any], name: str) -> Any:
    """A claim's own name may have dots too, as a URL has."""
    if name in claims:
        return claims[name]
    outer, _, inner = name.partition(".")
    nested = claims.get(outer)
    return _claim(nested, inner) if isinstance(nested, Mapping) else None
