"""The settings of JSON Web Tokens, `SLUICEMQ_AUTH_JWT_…`."""

from __future__ import annotations

from typing import Self

from pydantic import model_validator

from configuration.sections.authentication import JwtSection
from identity.answers import Rules
from identity.providers.bounded_http import BoundedHttp
from identity.providers.json_web_tokens import JwtProvider, TokenRequirements
from identity.providers.placeholders import check_template, placeholders_in
from identity.providers.remote_keys import RemoteKeys
from identity.providers.signing_keys import (
    PUBLIC_KEY_ALGORITHMS,
    FixedKey,
    SigningKeys,
    public_key,
    shared_secret,
)
from identity.setting_values import (
    check_url,
    checked_rules,
    known_names,
    secret_of,
    text_of,
)

_MAX_KEY_SET = 1 << 20  # bytes; a typical key set has a few thousand


class JwtSettings(JwtSection):
    """Authentication by JSON Web Token."""

    @model_validator(mode="after")
    def _is_consistent(self) -> Self:
        key_sources = {
            "secret": self.secret is not None or self.secret_file is not None,
            "public_key": self.public_key is not None,
            "public_key_file": self.public_key_file is not None,
            "jwks_url": self.jwks_url is not None,
        }
        if list(key_sources.values()).count(True) != 1:
            raise ValueError(
                "exactly one of secret, public_key (or a file with either) and jwks_url must be set"
            )
        for template in self.claims.values():
            check_template(template, ("clientid", "username"))
            if len(placeholders_in(template)) > 1:
                # With two, "a-b" and "c" would make the same text as "a" and "b-c".
                raise ValueError("a claim may contain only one placeholder: use a separate claim for each")
        checked_rules(self.publish, self.subscribe)
        if self.jwks_url is None:
            self._fixed_key()
        else:
            check_url(self.jwks_url, self.allow_plaintext)
            known_names(self.algorithms, PUBLIC_KEY_ALGORITHMS)
        return self

    def _fixed_key(self) -> FixedKey:
        secret = secret_of("secret", self.secret, self.secret_file)
        if secret is not None:
            return shared_secret(secret.get_secret_value(), self.algorithms or ("HS256",))
        pem = self.public_key
        if pem is None:
            assert self.public_key_file is not None  # noqa: S101 - for the type checker
            pem = text_of("public_key_file", self.public_key_file)
        return public_key(pem.encode(), self.algorithms or ("RS256",))

    def _keys(self) -> SigningKeys:
        if self.jwks_url is None:
            return self._fixed_key()
        return RemoteKeys(
            self.jwks_url,
            BoundedHttp(
                timeout=self.jwks_timeout,
                max_body=_MAX_KEY_SET,
                max_connections=1,
                ca_file=self.jwks_ca_file,
            ),
            self.algorithms or ("RS256",),
            refresh=self.jwks_refresh,
            max_stale=self.jwks_max_stale,
            minimum_interval=self.jwks_min_interval,
        )

    def provider(self) -> JwtProvider:
        """Build the provider from these settings."""
        requirements = TokenRequirements(
            issuer=self.issuer,
            audience=self.audience,
            leeway=self.leeway,
            must_expire=self.must_expire,
            claims=self.claims,
            client_type_claim=self.client_type_claim,
            publish_claim=self.publish_claim,
            subscribe_claim=self.subscribe_claim,
            rules=Rules(self.publish, self.subscribe),
        )
        return JwtProvider(self._keys(), requirements)
