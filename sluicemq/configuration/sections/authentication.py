"""The authentication providers' settings. `sluicemq.identity.settings` checks them and builds the providers."""

from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field, SecretStr
from pydantic_settings import SettingsConfigDict

from sluicemq.configuration.model import Env, Section
from sluicemq.configuration.values import (
    TABLE_AS_JSON,
    JsonObject,
    Names,
    Patterns,
    Texts,
)

DEFAULT_BODY: dict[str, Any] = {name: f"${{{name}}}" for name in ("clientid", "username", "password")}


class AuthSection(Section):
    """The enabled providers."""

    table = "auth"
    security = True

    providers: Annotated[Names, Env("SLUICEMQ_AUTH_PROVIDERS")] = ()
    """Comma-separated providers in the order they are tried: `basic`, `x509`, `jwt`, `http`, `scram`, `anonymous`.
    With none, every client is accepted."""


class ProviderSettings(Section):
    """The settings of one provider. The console shows their descriptions."""

    model_config = SettingsConfigDict(use_attribute_docstrings=True)
    security = True


class BasicSection(ProviderSettings):
    """Password authentication."""

    model_config = SettingsConfigDict(env_prefix="SLUICEMQ_AUTH_BASIC_")
    table = "auth.basic"

    threads: Annotated[int, Field(ge=1, le=64)] = 4
    """Concurrent password checks; each takes a core for 25 ms, and 19 MiB."""
    hide_unknown: bool = True
    """Make an unknown client take as long as a wrong password. Disable it if most clients use another provider."""
    cache_size: Annotated[int, Field(ge=0)] = 10_000
    """Correct passwords that a node remembers, so that a reconnect needs no check; 200 bytes each. 0 for none."""
    cache_seconds: Annotated[float, Field(ge=0)] = 600.0
    """How long it remembers each. Changed or removed credentials apply at once in any case."""


class X509Section(ProviderSettings):
    """Authentication by client certificate."""

    model_config = SettingsConfigDict(env_prefix="SLUICEMQ_AUTH_X509_")
    table = "auth.x509"

    client_id_is_name: bool = False
    """Require the client id to equal the certificate's common name."""


class SignedTokens(BaseModel):
    """How JSON Web Tokens are verified. It is no section: each section that includes it names these settings."""

    model_config = ConfigDict(use_attribute_docstrings=True, defer_build=True)

    secret: SecretStr | None = None
    """HMAC secret, at least as long as the algorithm's hash."""
    secret_file: Path | None = None
    """File with the HMAC secret."""
    public_key: str | None = None
    """Public key in PEM, instead of a secret."""
    public_key_file: Path | None = None
    """File with the public key."""
    jwks_url: str | None = None
    """URL of a JSON Web Key Set, instead of a secret or public key."""
    algorithms: Names = ()
    """Accepted algorithms (HS, RS, PS or ES with 256, 384 or 512; EdDSA). Default: HS256 with a secret, else RS256."""
    issuer: str | None = None
    """Required value of `iss`."""
    audience: str | None = None
    """Value that `aud` must equal or contain."""
    leeway: Annotated[float, Field(ge=0, le=300)] = 0.0
    """Allowed clock skew in seconds."""
    jwks_ca_file: Path | None = None
    """PEM file with the CAs for the key set's server, instead of the system's."""
    jwks_refresh: Annotated[float, Field(gt=0)] = 300.0
    """Seconds between refreshes of the key set."""
    jwks_max_stale: Annotated[float, Field(gt=0)] = 3600.0
    """Seconds that keys stay in use while refreshes fail."""
    jwks_min_interval: Annotated[float, Field(ge=1)] = 10.0
    """Minimum seconds between requests for the key set."""
    jwks_timeout: Annotated[float, Field(gt=0, le=60)] = 5.0
    """Timeout of such a request in seconds."""
    allow_plaintext: bool = False
    """Allow an `http://` key set URL beyond loopback."""


class JwtSection(SignedTokens, ProviderSettings):
    """Authentication by JSON Web Token. Set one of a secret, a public key and a key set."""

    model_config = SettingsConfigDict(env_prefix="SLUICEMQ_AUTH_JWT_")
    table = "auth.jwt"

    must_expire: bool = True
    """Reject tokens without `exp`."""
    claims: Annotated[Texts, Field(default_factory=dict)]
    """JSON object of values that claims must equal or contain; each may use one `${username}` or `${clientid}`."""
    client_type_claim: str = "client_type"
    """Claim with the client type."""
    publish_claim: str = "publish"
    """Claim with the publish rules."""
    subscribe_claim: str = "subscribe"
    """Claim with the subscribe rules."""
    publish: Patterns = None
    """JSON list of publish rules for tokens without any. Unset allows everything, `[]` nothing."""
    subscribe: Patterns = None
    """JSON list of subscribe rules for tokens without any. Unset allows everything, `[]` nothing."""
    mount_point_claim: str = "mount_point"
    """Claim with the mount point."""
    all_tenants_claim: str = "all_tenants"
    """Claim that is true if the client sees all tenants. Once one exists, a token needs this or a mount point."""


class SingleSignOnSection(SignedTokens, ProviderSettings):
    """Single sign-on for the console and the API. Set the issuer, the audience, and one source of keys."""

    model_config = SettingsConfigDict(env_prefix="SLUICEMQ_SSO_")
    table = "admin.sso"

    header: str = "Authorization"
    """The request header in which the proxy sends its signed token."""
    user_claim: str = "email"
    """Claim with the user's name."""
    role_claim: str = "role"
    """Claim with the role, or a list of which the highest counts. Dots lead into an object."""
    roles: Annotated[Texts, Field(default_factory=dict)]
    """JSON object that maps the claim's values to `administrator`, `operator` or `viewer`. Unset expects these."""


class HttpSection(ProviderSettings):
    """Authentication by an HTTP service."""

    model_config = SettingsConfigDict(env_prefix="SLUICEMQ_AUTH_HTTP_")
    table = "auth.http"

    url: str
    """URL of the service."""
    body: Annotated[JsonObject, Field(default_factory=DEFAULT_BODY.copy)]
    """JSON request body; may use `${clientid}`, `${username}`, `${password}`, `${address}`, `${cert_common_name}`."""
    headers: Annotated[SecretStr | None, TABLE_AS_JSON] = None
    """JSON object of request headers, such as the service's token."""
    headers_file: Path | None = None
    """File with the headers."""
    timeout: Annotated[float, Field(gt=0, le=60)] = 5.0
    """Timeout per request in seconds, queueing included."""
    concurrency: Annotated[int, Field(ge=1, le=1000)] = 50
    """Concurrent requests."""
    on_error: Literal["failure", "skipped"] = "failure"
    """Result when the service gives no valid response: `failure` or `skipped`."""
    max_answer: Annotated[int, Field(ge=256, le=1 << 20)] = 65_536
    """Largest response in bytes."""
    ca_file: Path | None = None
    """PEM file with the CAs for the service, instead of the system's."""
    allow_plaintext: bool = False
    """Allow an `http://` URL beyond loopback."""
    publish: Patterns = None
    """JSON list of publish rules for responses without any. Unset allows everything, `[]` nothing."""
    subscribe: Patterns = None
    """JSON list of subscribe rules for responses without any. Unset allows everything, `[]` nothing."""


class ScramSection(ProviderSettings):
    """SCRAM, as MQTT 5 enhanced authentication."""

    model_config = SettingsConfigDict(env_prefix="SLUICEMQ_AUTH_SCRAM_")
    table = "auth.scram"

    secret: SecretStr | None = None
    """Required: at least 16 random bytes, constant and the same on all gateways. It hides which user names exist."""
    secret_file: Path | None = None
    """File with the secret."""
    methods: Names = ("SCRAM-SHA-256", "SCRAM-SHA-512")
    """Mechanisms that clients may choose."""
