"""The settings of SCRAM, `SLUICEMQ_AUTH_SCRAM_…`."""

from typing import Self

from pydantic import model_validator

from sluicemq.configuration.sections.authentication import ScramSection
from sluicemq.identity.credentials import ScramLookup
from sluicemq.identity.passwords import SCRAM_MECHANISMS
from sluicemq.identity.providers.scram import ScramProvider
from sluicemq.identity.setting_values import known_names, secret_of

_MIN_SECRET_BYTES = 16  # bytes; if random, as strong as an AES-128 key


class ScramSettings(ScramSection):
    """Authentication by SCRAM."""

    @model_validator(mode="after")
    def _is_consistent(self) -> Self:
        known_names(self.methods, SCRAM_MECHANISMS)
        if not self.methods:
            raise ValueError(f"methods is empty: choose from {', '.join(SCRAM_MECHANISMS)}")
        self._secret()
        return self

    def _secret(self) -> bytes:
        secret = secret_of("secret", self.secret, self.secret_file)
        if secret is None:
            raise ValueError(
                "secret or secret_file must be set, to the same random value on all gateways: without it, attackers "
                "could enumerate user names"
            )
        value = secret.get_secret_value().encode()
        if len(value) < _MIN_SECRET_BYTES:
            raise ValueError(
                f"the secret has {len(value)} bytes: use at least {_MIN_SECRET_BYTES} random bytes"
            )
        return value

    def provider(self, lookup: ScramLookup) -> ScramProvider:
        """Build the provider from these settings."""
        return ScramProvider(lookup, self._secret(), methods=self.methods)
