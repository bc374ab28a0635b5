"""The settings of JSON Web Tokens, `SLUICEMQ_AUTH_JWT_…`."""

from typing import Self

from pydantic import model_validator

from sluicemq.configuration.sections.authentication import JwtSection
from sluicemq.identity.answers import Rules
from sluicemq.identity.providers.json_web_tokens import JwtProvider, TokenRequirements
from sluicemq.identity.providers.key_settings import check_keys, keys_of
from sluicemq.identity.providers.placeholders import check_template, placeholders_in
from sluicemq.identity.setting_values import checked_rules


class JwtSettings(JwtSection):
    """Authentication by JSON Web Token."""

    @model_validator(mode="after")
    def _is_consistent(self) -> Self:
        check_keys(self)
        for template in self.claims.values():
            check_template(template, ("clientid", "username"))
            if len(placeholders_in(template)) > 1:
                # With two, "a-b" and "c" would make the same text as "a" and "b-c".
                raise ValueError("a claim may contain only one placeholder: use a separate claim for each")
        checked_rules(self.publish, self.subscribe)
        return self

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
            mount_point_claim=self.mount_point_claim,
            all_tenants_claim=self.all_tenants_claim,
        )
        return JwtProvider(keys_of(self), requirements)
