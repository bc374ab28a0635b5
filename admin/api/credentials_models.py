"""API models for credentials. Responses never contain secrets."""

from typing import Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field, SecretStr, StrictInt

from identity.answers import ClientType, Rules
from identity.credentials import (
    BasicCredentials,
    Credentials,
    ScramCredentials,
    X509Credentials,
    public_fields,
)
from identity.limits import Limits
from identity.mount_points import typed_mount_point
from identity.passwords import hash_password, scram_verifiers
from identity.rules import syntax_warnings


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
    model_config = ConfigDict(extra="forbid")

    name: str
    client_type: ClientType = ClientType.DEVICE
    rules: RulesModel = RulesModel()
    enabled: bool | None = None
    """If omitted, the stored state is kept, and new credentials are enabled."""
    limits: LimitsModel | None = None
    """If omitted, the stored limits are kept."""
    mount_point: str | None = None
    """The tenant of its clients. If omitted, the stored one is kept; null removes it."""
    client_id_prefix: str | None = None
    """With which the ids of its clients must begin. Omitted and null are as for `mount_point`."""

    def omitted(self) -> list[str]:
        """The fields of stored credentials that keep their values."""
        nullable = ("is_enabled", self.enabled), ("limits", self.limits)
        unset = (name for name in ("mount_point", "client_id_prefix") if name not in self.model_fields_set)
        return [*(name for name, value in nullable if value is None), *unset]

    def _common(self) -> dict[str, Any]:
        return {
            "name": self.name,
            "client_type": self.client_type,
            "rules": self.rules.rules(),
            "is_enabled": self.enabled is not False,
            "limits": (self.limits or LimitsModel()).limits(),
            "mount_point": typed_mount_point(self.mount_point),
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
    client_id_prefix: str | None = None
    warnings: list[str]
    """RE2 patterns that look like MQTT filters."""

    @classmethod
    def of(cls, credentials: Credentials) -> CredentialsModel:
        """Convert stored credentials."""
        return cls.model_validate(
            public_fields(credentials) | {"warnings": syntax_warnings(credentials.rules)}
        )

    def contains(self, text: str) -> bool:
        """Whether any of the names contains `text`, ignoring case."""
        names = (self.name, self.client_id, self.username, self.common_name)
        return any(text.casefold() in name.casefold() for name in names if name)
