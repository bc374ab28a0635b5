"""The provider configuration stored in the database, and its validation.

A gateway's environment overrides it setting by setting, so operators can pin values that the API must not change.
"""

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, get_args

from pydantic import SecretStr

from sluicemq.configuration.sections.authentication import ProviderSettings
from sluicemq.identity.errors import EntryNotFoundError, InvalidError
from sluicemq.identity.rule_mistakes import check_placeholders
from sluicemq.identity.settings import PROVIDERS, SETTINGS, CredentialsLookup, settings_of


@dataclass(frozen=True, slots=True)
class ProviderChoices:
    """The stored provider order and settings."""

    order: tuple[str, ...] | None = None
    """The enabled providers in order; None leaves this to the environment."""
    settings: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """Provider → setting → JSON value, including secrets."""
    revision: int = field(default=0, compare=False)
    """Of all of them together."""

    def of(self, name: str) -> Mapping[str, Any]:
        """The settings of a provider."""
        return self.settings.get(name, {})


def provider_settings(name: str) -> type[ProviderSettings]:
    """A provider's settings class.

    Raises:
        EntryNotFoundError: There is no such provider.
    """
    if name not in SETTINGS:
        raise EntryNotFoundError(f"there is no provider {name!r}: use one of {', '.join(PROVIDERS)}")
    return SETTINGS[name]


def secrets_of(name: str) -> frozenset[str]:
    """The names of a provider's secret settings, which must never be displayed."""
    return _of_type(provider_settings(name), SecretStr)


def files_of(name: str) -> frozenset[str]:
    """The names of a provider's file settings. Paths are local to a gateway, so they cannot be stored."""
    return _of_type(provider_settings(name), Path)


def check_settings(name: str, values: Mapping[str, Any]) -> None:
    """Check that the named settings exist and may be stored.

    Raises:
        InvalidError: A setting is unknown or is a file path.
        EntryNotFoundError: There is no such provider.
    """
    fields = provider_settings(name).model_fields
    files = files_of(name)
    for setting in values:
        if setting in files:
            variable = f"{provider_settings(name).model_config['env_prefix']}{setting.upper()}"
            raise InvalidError(
                f"{setting} names a file on a gateway's machine: set {variable} in the gateway's environment"
            )
        if setting not in fields:
            known = ", ".join(sorted(fields.keys() - files))
            raise InvalidError(f"{name} has no setting {setting!r}: use one of {known}")


def check_choices(choices: ProviderChoices, lookup: CredentialsLookup, also: Iterable[str] = ()) -> None:
    """Validate a configuration by building its providers, as a gateway with an empty environment would.

    Args:
        choices: The proposed configuration.
        lookup: The stored credentials.
        also: Providers whose settings are new; they are validated even if they are disabled.

    Raises:
        InvalidError: The configuration is invalid.
    """
    names = choices.order or ()
    tried = (*names, *(name for name in also if name not in names))
    for name in set(tried) & set(PROVIDERS):
        check_settings(name, choices.of(name))
    settings = settings_of(tried, choices.settings, with_environment=False)
    for provider in (getattr(settings, name) for name in also):
        for rule in (
            *(getattr(provider, "publish", None) or ()),
            *(getattr(provider, "subscribe", None) or ()),
        ):
            check_placeholders(rule)
    chain = settings.chain(lookup)
    asyncio.run(chain.close())


def _of_type(settings: type[ProviderSettings], kind: type[Any]) -> frozenset[str]:
    return frozenset(
        name
        for name, field in settings.model_fields.items()
        if kind in (field.annotation, *get_args(field.annotation))
    )
