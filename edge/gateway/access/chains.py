"""Rebuilds the provider chain when its settings change. If that fails, the previous chain stays active."""

import logging
from dataclasses import dataclass

from sluicemq.contracts.state_record import Authentication
from sluicemq.identity.chain import Chain
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.provider_choices import ProviderChoices
from sluicemq.identity.settings import AuthenticationSettings, CredentialsLookup, load_settings
from sluicemq.identity.stored_providers import StoredProviders

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Rebuilt:
    """The result of a rebuild."""

    choices: ProviderChoices
    chain: Chain | None
    """None if the settings are invalid."""
    in_force: Authentication


class Chains:
    """Builds chains from the environment and the stored settings."""

    def __init__(self, stored: StoredProviders, lookup: CredentialsLookup) -> None:
        """The database is not read until `first`."""
        self._stored = stored
        self._lookup = lookup
        self._choices: ProviderChoices | None = None
        self.in_force = Authentication()
        """The active providers, for status reports."""

    def first(self) -> Chain:
        """Build the initial chain. Blocks.

        Raises:
            InvalidError: It cannot be built.
            DatabaseUnavailableError: The database does not answer.
        """
        self._choices = self._stored.choices()
        settings = _settings(self._choices)
        chain = settings.chain(self._lookup)
        self.in_force = described(settings)
        return chain

    def rebuild(self) -> Rebuilt | None:
        """Build a chain if the settings have changed since `taken`. Blocks.

        Raises:
            DatabaseUnavailableError: The database does not answer.
        """
        choices = self._stored.choices()
        if choices == self._choices:
            return None
        try:
            settings = _settings(choices)
            return Rebuilt(choices, settings.chain(self._lookup), described(settings))
        except InvalidError as error:
            log.error("Keeping the previous authentication providers: %s", error)
            now = self.in_force
            return Rebuilt(choices, None, Authentication(now.providers, now.source, str(error)))

    def taken(self, rebuilt: Rebuilt) -> None:
        """Record that a rebuild has been applied."""
        self._choices = rebuilt.choices
        self.in_force = rebuilt.in_force


def described(settings: AuthenticationSettings) -> Authentication:
    """The active providers, for status reports."""
    return Authentication(settings.providers, settings.source)


def _settings(choices: ProviderChoices) -> AuthenticationSettings:
    return load_settings(choices.order, choices.settings)
