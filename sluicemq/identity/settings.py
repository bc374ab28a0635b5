"""Builds the authentication providers from their settings.

The environment and the configuration file override the database (`identity.stored_providers`). Only the settings of
enabled providers are validated. Errors name the setting and never show its value.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Protocol

from pydantic import ValidationError, field_validator
from pydantic_settings import SettingsConfigDict

from sluicemq.configuration.model import Section, describe_errors
from sluicemq.configuration.sections.authentication import (
    AuthSection,
    BasicSection,
    ProviderSettings,
    X509Section,
)
from sluicemq.identity.basic import BasicLookup, BasicProvider
from sluicemq.identity.chain import Chain, Provider
from sluicemq.identity.credentials import ScramLookup, X509Lookup
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.providers.anonymous import AnonymousProvider, NamedLookup
from sluicemq.identity.providers.basic import BasicInThreads
from sluicemq.identity.providers.http_settings import HttpSettings
from sluicemq.identity.providers.jwt_settings import JwtSettings
from sluicemq.identity.providers.scram_settings import ScramSettings
from sluicemq.identity.providers.x509 import X509Provider
from sluicemq.identity.setting_values import known_names
from sluicemq.identity.verified_passwords import VerifiedPasswords


class CredentialsLookup(BasicLookup, X509Lookup, ScramLookup, NamedLookup, Protocol):
    """All providers' database queries; implemented by `sluicemq.identity.stored_credentials`."""


PROVIDERS = ("basic", "x509", "jwt", "http", "scram", "anonymous")
"""The available providers."""
ENVIRONMENT, DATABASE, NONE = "environment", "database", "none"
"""Sources of the order. `ENVIRONMENT` includes the configuration file; with `NONE` every client is accepted."""


class OrderSettings(AuthSection):
    """The enabled providers."""

    @field_validator("providers")
    @classmethod
    def _providers_are_known(cls, names: tuple[str, ...]) -> tuple[str, ...]:
        return known_names(names, PROVIDERS)


class BasicSettings(BasicSection):
    """Password authentication."""

    def provider(self, lookup: BasicLookup) -> BasicInThreads:
        """Build the provider from these settings."""
        verified = VerifiedPasswords(self.cache_size, self.cache_seconds)
        provider = BasicProvider(lookup, verified, hide_unknown=self.hide_unknown)
        return BasicInThreads(provider, threads=self.threads)


class X509Settings(X509Section):
    """Authentication by client certificate."""

    def provider(self, lookup: X509Lookup) -> X509Provider:
        """Build the provider from these settings."""
        return X509Provider(lookup, client_id_is_name=self.client_id_is_name)


class AnonymousSettings(ProviderSettings):
    """Clients without a user name and password. The credentials `anonymous-clients` have their rules."""

    model_config = SettingsConfigDict(env_prefix="SLUICEMQ_AUTH_ANONYMOUS_")
    table = "auth.anonymous"


@dataclass(frozen=True, slots=True)
class AuthenticationSettings:
    """The order of providers, and the settings of those that are enabled."""

    providers: tuple[str, ...] = ()
    basic: BasicSettings | None = None
    x509: X509Settings | None = None
    jwt: JwtSettings | None = None
    http: HttpSettings | None = None
    scram: ScramSettings | None = None
    anonymous: AnonymousSettings | None = None
    source: str = NONE
    """Where their order comes from."""

    def chain(self, lookup: CredentialsLookup | None = None) -> Chain:
        """Build the provider chain; the caller must close it.

        Args:
            lookup: The stored credentials; None without a database.

        Raises:
            InvalidError: An enabled provider needs a database, or a file is unusable.
        """
        try:
            return Chain([self._provider(name, lookup) for name in self.providers])
        except OSError as error:
            raise InvalidError(f"cannot load the CA file: {error}") from None

    def _provider(self, name: str, lookup: CredentialsLookup | None) -> Provider:
        if name == "jwt" and self.jwt is not None:
            return self.jwt.provider()
        if name == "http" and self.http is not None:
            return self.http.provider()
        if lookup is None:
            raise InvalidError(f"the provider {name!r} needs a database: configure one, or leave it out")
        if name == "x509" and self.x509 is not None:
            return self.x509.provider(lookup)
        if name == "scram" and self.scram is not None:
            return self.scram.provider(lookup)
        if name == "anonymous":
            return AnonymousProvider(lookup)
        return (self.basic or BasicSettings()).provider(lookup)


SETTINGS: Mapping[str, type[ProviderSettings]] = {
    "basic": BasicSettings,
    "x509": X509Settings,
    "jwt": JwtSettings,
    "http": HttpSettings,
    "scram": ScramSettings,
    "anonymous": AnonymousSettings,
}
"""The settings of each provider."""


def load_settings(
    order: Sequence[str] | None = None, stored: Mapping[str, Mapping[str, Any]] | None = None
) -> AuthenticationSettings:
    """Load the settings from the environment, falling back to the stored ones.

    Args:
        order: The stored provider order, if any.
        stored: The stored settings, by provider and name.

    Raises:
        InvalidError: A setting is invalid.
    """
    names = _loaded(OrderSettings, {}).providers
    if names:
        source = ENVIRONMENT
    elif order is None:
        source = NONE
    else:
        source = DATABASE
    return replace(settings_of(names or order or (), stored or {}), source=source)


def settings_of(
    names: Sequence[str], stored: Mapping[str, Mapping[str, Any]], *, with_environment: bool = True
) -> AuthenticationSettings:
    """Load the settings of the given providers.

    Args:
        names: The providers, in order.
        stored: The stored settings, by provider and name.
        with_environment: Whether the environment overrides them.

    Raises:
        InvalidError: A setting is invalid.
    """
    try:
        known_names(tuple(names), PROVIDERS)
    except ValueError as error:
        raise InvalidError(f"invalid provider list: {error}") from None
    known = {
        name: _loaded(SETTINGS[name], stored.get(name, {}), with_environment=with_environment)
        for name in names
    }
    return AuthenticationSettings(tuple(names), **known)  # type: ignore[arg-type] # each of its own class


def _loaded[Settings: Section](
    settings: type[Settings], stored: Mapping[str, Any], *, with_environment: bool = True
) -> Settings:
    try:
        return settings.from_values({**stored, **(settings.configured() if with_environment else {})})
    except ValidationError as error:
        provider = settings.table.removeprefix("auth.")
        if with_environment:
            names = {name: setting.written_as() for name, setting in settings.settings().items()}
            names[""] = f"[{settings.table}] or {settings.model_config['env_prefix']}…"
        else:
            names = {name: f"{provider}_{name}" for name in settings.model_fields} | {"": provider}
        raise InvalidError(f"invalid authentication setting: {describe_errors(error, names)}") from None
