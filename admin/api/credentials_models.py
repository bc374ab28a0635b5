"""API models for credentials. Responses never contain secrets."""

from dataclasses import replace
from typing import Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field, SecretStr, StrictBool, StrictInt

from sluicemq.identity.answers import ClientType, Rules
from sluicemq.identity.credentials import (
    BasicCredentials,
    Credentials,
    ScramCredentials,
    X509Credentials,
    public_fields,
)
from sluicemq.identity.limits import Limits
from sluicemq.identity.mount_points import typed_mount_point
from sluicemq.identity.mounted_rules import RulesOnMove
from sluicemq.identity.passwords import hash_password, scram_verifiers
from sluicemq.identity.rules import syntax_warnings


class RulesModel(BaseModel):
    """What clients may do; null allows everything, an empty list nothing.

    A rule is an RE2 pattern (`sensors/.*`), an allowed MQTT filter (`(?filter)sensors/#`) or a denied one
    (`(?deny)sensors/secret/#`). The subscribe rule `(?withhold)` accepts any subscription, and applies the other
    rules to each message.
    """

    model_config = ConfigDict(extra="forbid")  # A misspelled field would otherwise allow everything.

    publish: list[str] | None = None
    subscribe: list[str] | None = None

    def rules(self) -> Rules:
        """Convert to the stored form."""
        return Rules(
            None if self.publish is None else tuple(self.publish),
            None if self.subscribe is None else tuple(self.subscribe),
        )

    def over(self, stored: Rules) -> Rules:
        """The rules after a request with these. A list that it omits is kept."""
        given = self.rules()
        return replace(stored, **{action: getattr(given, action) for action in self.model_fields_set})


class LimitsModel(BaseModel):
    """The limits of credentials; where one is null, only the gateway's own settings apply."""

    model_config = ConfigDict(extra="forbid")

    connections: StrictInt | None = None
    """Client ids that may be connected with these credentials to each gateway."""
    publish_rate: str | None = None
    """Publishes of each client, as count:seconds, such as `10:1,300:60`."""
    subscriptions: StrictInt | None = None
    """Subscriptions of each client."""

    def limits(self) -> Limits:
        """Convert to the stored form."""
        return Limits(self.connections, self.publish_rate, self.subscriptions)


class EnabledModel(BaseModel):
    """Whether credentials accept their clients."""

    model_config = ConfigDict(extra="forbid")

    enabled: bool


class _Given(BaseModel):
    """In a change of stored credentials, every omitted field is kept."""

    model_config = ConfigDict(extra="forbid")

    name: str
    client_type: ClientType = ClientType.DEVICE
    rules: RulesModel = RulesModel()
    enabled: bool | None = None
    """If omitted, the stored state is kept, and new credentials are enabled."""
    limits: LimitsModel | None = None
    """If omitted, the stored limits are kept."""
    mount_point: str | None = None
    """The tenant of its clients. Once a tenant exists, credentials need this or `all_tenants`."""
    all_tenants: StrictBool = False
    client_id_prefix: str | None = None
    """With which the ids of its clients must begin; null for any."""
    rules_on_move: RulesOnMove | None = None
    """Required if a change of the mount point would change the meaning of stored rules."""

    def over(self, stored: Credentials, given: Credentials) -> Credentials:
        """The credentials after this request; `given` is its `credentials()`."""
        kept = {"client_type", "mount_point", "all_tenants", "client_id_prefix"}
        if stored.kind == given.kind:
            kept |= {"client_id", "username", "is_pattern"} & type(self).model_fields.keys()
        kept -= self.model_fields_set
        if given.names_tenants:  # choosing one of the two gives up the other
            kept -= {"mount_point", "all_tenants"}
        kept.update(
            name for name, value in (("is_enabled", self.enabled), ("limits", self.limits)) if value is None
        )
        return replace(
            given, rules=self.rules.over(stored.rules), **{name: getattr(stored, name) for name in kept}
        )

    def _common(self) -> dict[str, Any]:
        return {
            "name": self.name,
            "client_type": self.client_type,
            "rules": self.rules.rules(),
            "is_enabled": self.enabled is not False,
            "limits": (self.limits or LimitsModel()).limits(),
            "mount_point": typed_mount_point(self.mount_point),
            "all_tenants": self.all_tenants,
            "client_id_prefix": self.client_id_prefix or "",
        }


class GivenBasic(_Given):
    """Credentials for a client id, a user name, or both."""

    kind: Literal["basic"]
    client_id: str | None = None
    username: str | None = None
    password: SecretStr | None = None
    """If omitted, the stored password is kept; new credentials then require `no_password`."""
    no_password: bool = False
    """Accept any client with this client id and user name."""

    def credentials(self) -> BasicCredentials:
        """Convert to the stored form. Hashing a password blocks for about 25 ms."""
        password = self.password.get_secret_value() if self.password else None
        return BasicCredentials(
            **self._common(),
            client_id=self.client_id,
            username=self.username,
            password_hash=None if password is None else hash_password(password.encode(errors="replace")),
        )


class GivenX509(_Given):
    """Credentials for clients with a certificate."""

    kind: Literal["x509"]
    common_name: str
    is_pattern: bool = False

    def credentials(self) -> X509Credentials:
        """Convert to the stored form."""
        return X509Credentials(
            **self._common(),
            common_name=self.common_name,
            is_pattern=self.is_pattern,
        )


class GivenScram(_Given):
    """Credentials for SCRAM."""

    kind: Literal["scram"]
    username: str
    password: SecretStr

    def credentials(self) -> ScramCredentials:
        """Convert to the stored form. Blocks for about 25 ms."""
        return ScramCredentials(
            **self._common(),
            username=self.username,
            verifiers=scram_verifiers(self.password.get_secret_value()),
        )


GivenCredentials = Annotated[GivenBasic | GivenX509 | GivenScram, Field(discriminator="kind")]


class CredentialsModel(BaseModel):
    """Stored credentials, without secrets."""

    name: str
    kind: str
    client_type: ClientType
    client_id: str | None = None
    username: str | None = None
    common_name: str | None = None
    is_pattern: bool = False
    has_password: bool
    rules: RulesModel
    enabled: bool
    limits: LimitsModel
    mount_point: str | None = None
    all_tenants: bool
    client_id_prefix: str | None = None
    revision: int
    """Changes with them. Send it with a change, so that you overwrite nobody else's."""
    warnings: list[str]
    """RE2 patterns that look like MQTT filters. In a list, also that they lack a tenant."""

    @classmethod
    def of(cls, credentials: Credentials) -> CredentialsModel:
        """Convert stored credentials."""
        return cls.model_validate(
            public_fields(credentials)
            | {"warnings": syntax_warnings(credentials.rules), "revision": credentials.revision}
        )

    def contains(self, text: str) -> bool:
        """Whether any of the names contains `text`, ignoring case."""
        names = (self.name, self.client_id, self.username, self.common_name)
        return any(text.casefold() in name.casefold() for name in names if name)
