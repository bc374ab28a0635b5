"""The kinds of stored credentials, and the providers' lookup interfaces.

Secrets appear only as password hashes and salted SCRAM keys, which `repr` omits.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, ClassVar, Protocol

from sluicemq.identity.answers import NO_RULES, ClientType, Failure, Rules, Success
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.limits import LABELS, NO_LIMITS, Limits, check_limits
from sluicemq.identity.mount_points import NO_TENANT_NAMED, typed_mount_point
from sluicemq.identity.patterns import CLIENT_ID, USERNAME, check_pattern
from sluicemq.identity.rules import check_rules, placeholders
from sluicemq.identity.scram_names import prepared_name

MAX_NAME_BYTES = 65_535  # a string in MQTT has a two-byte length
ANONYMOUS = "anonymous-clients"
"""The name of the only basic credentials that may match no name: those of the `anonymous` provider."""


class Kind(StrEnum):
    """The authentication mechanism of credentials."""

    BASIC = "basic"
    X509 = "x509"
    SCRAM = "scram"


@dataclass(frozen=True, slots=True, kw_only=True)
class Described:
    """Fields common to all kinds of credentials."""

    name: str
    """The unique name used in the CLI and API."""
    client_type: ClientType = ClientType.DEVICE
    rules: Rules = NO_RULES
    id: int | None = None
    """The primary key; None until stored."""
    revision: int = 0
    """The revision at which they were last written; all credentials share one counter."""
    is_enabled: bool = True
    """Disabled credentials still match their clients, so that no other credentials or provider accepts those."""
    limits: Limits = NO_LIMITS
    mount_point: str = ""
    client_id_prefix: str = ""
    all_tenants: bool = False
    """These three are as in `Success`."""

    @property
    def names_tenants(self) -> bool:
        """Whether somebody has chosen a mount point or all tenants."""
        return bool(self.mount_point) or self.all_tenants

    def answer(self, provider: str, username: str | None, subject: str = "") -> Success | Failure:
        """The result for a client that has proved these credentials; `username` and `subject` are as in `Success`."""
        if not self.is_enabled:
            return Failure(f"the credentials {self.name!r} are disabled", mount_point=self.mount_point)
        who = f"{provider}:{self.name}"
        return Success(
            self.client_type,
            self.rules,
            who,
            self.id,
            username,
            limits=self.limits,
            subject=subject,
            mount_point=self.mount_point,
            client_id_prefix=self.client_id_prefix,
            all_tenants=self.all_tenants,
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class BasicCredentials(Described):
    """A client id, a user name or both, and a password. A None field matches any value in CONNECT, or none."""

    kind: ClassVar[Kind] = Kind.BASIC

    client_id: str | None = None
    username: str | None = None
    password_hash: str | None = field(default=None, repr=False)
    """Argon2, or an imported Mosquitto hash. None: any password is accepted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class X509Credentials(Described):
    """A common name that a certificate along the client's chain must have."""

    kind: ClassVar[Kind] = Kind.X509

    common_name: str
    is_pattern: bool = False
    """Whether `common_name` is a pattern (RE2) that must match the whole name, not the name itself."""


@dataclass(frozen=True, slots=True)
class ScramVerifier:
    """The server's SCRAM keys (RFC 5802, section 3), which alone are not enough to log in."""

    iterations: int
    salt: bytes = field(repr=False)
    stored_key: bytes = field(repr=False)
    server_key: bytes = field(repr=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class ScramCredentials(Described):
    """A user name, and a verifier for each mechanism that it may use."""

    kind: ClassVar[Kind] = Kind.SCRAM

    username: str
    verifiers: Mapping[str, ScramVerifier]
    """By mechanism: `SCRAM-SHA-256`, `SCRAM-SHA-512`."""


Credentials = BasicCredentials | X509Credentials | ScramCredentials


def check_credentials(credentials: Credentials) -> None:
    """Validate credentials before storing them.

    Raises:
        InvalidError: They are malformed or could never authenticate a client.
    """
    check_name(credentials.name, "credentials name", 255)
    check_rules(credentials.rules)
    check_limits(credentials.limits)
    _check_confinement(credentials)
    match credentials:
        case BasicCredentials() if is_anonymous(credentials):
            if credentials.password_hash is not None:
                raise InvalidError(f"{ANONYMOUS!r} is for clients without a password: give it none")
        case BasicCredentials():
            if credentials.client_id is None and credentials.username is None:
                raise InvalidError(
                    f"the credentials {credentials.name!r} need a client id, a user name, or both"
                )
            for value, what in ((credentials.client_id, "client id"), (credentials.username, "user name")):
                if value is not None:
                    check_name(value, what)
        case X509Credentials():
            check_name(credentials.common_name, "common name")
            if credentials.is_pattern:
                check_pattern(credentials.common_name, placeholders=False)
        case ScramCredentials():
            check_name(credentials.username, "user name")
            if (prepared := prepared_name(credentials.username)) != credentials.username:
                raise InvalidError(f"SCRAM normalizes the user name to {prepared!r}: use that form")
            if not credentials.verifiers:
                raise InvalidError(f"the credentials {credentials.name!r} need a password")


def _check_confinement(credentials: Credentials) -> None:
    if typed_mount_point(credentials.mount_point) != credentials.mount_point:
        raise InvalidError(f"the mount point {credentials.mount_point!r} ends with a slash: remove that")
    if credentials.mount_point and credentials.all_tenants:
        raise InvalidError("both a mount point and all tenants are named: choose one of them")
    if not (prefix := credentials.client_id_prefix):
        return
    check_name(prefix, "client id prefix")
    client_id = credentials.client_id if isinstance(credentials, BasicCredentials) else None
    if client_id is not None and not client_id.startswith(prefix):
        raise InvalidError(f"the client id {client_id!r} lacks the prefix {prefix!r}: change one of them")


def no_tenant_named(name: str) -> InvalidError:
    """The error for credentials whose clients would be refused, because they say nothing about tenants."""
    return InvalidError(f"the credentials {name!r} name {NO_TENANT_NAMED}: give them one of the two")


def public_fields(credentials: Credentials) -> dict[str, Any]:
    """All but the secrets, as JSON values with the names of the HTTP API."""
    return {
        "name": credentials.name,
        "kind": credentials.kind,
        "client_type": credentials.client_type,
        **{name: getattr(credentials, name, None) for name in ("client_id", "username", "common_name")},
        "is_pattern": isinstance(credentials, X509Credentials) and credentials.is_pattern,
        "has_password": isinstance(credentials, ScramCredentials)
        or bool(getattr(credentials, "password_hash", None)),
        "rules": {"publish": credentials.rules.publish, "subscribe": credentials.rules.subscribe},
        "enabled": credentials.is_enabled,
        "limits": {name: getattr(credentials.limits, name) for name in LABELS},
        "mount_point": credentials.mount_point or None,
        "all_tenants": credentials.all_tenants,
        "client_id_prefix": credentials.client_id_prefix or None,
    }


def is_anonymous(credentials: Credentials) -> bool:
    """Whether these are the `anonymous` provider's. Ordinary credentials of that name are not."""
    return isinstance(credentials, BasicCredentials) and (
        credentials.name,
        credentials.client_id,
        credentials.username,
    ) == (ANONYMOUS, None, None)


def unproven_placeholders(credentials: Credentials) -> set[str]:
    """Placeholders in the rules whose values the credentials do not verify.

    A client can choose an unverified client id freely; rules with an unverified user name allow nothing.
    """
    match credentials:
        case BasicCredentials():
            proven = {CLIENT_ID: credentials.client_id, USERNAME: credentials.username}
        case X509Credentials():
            proven = {USERNAME: credentials.common_name}  # the leaf certificate's common name
        case ScramCredentials():
            proven = {USERNAME: credentials.username}
    return {name for name in placeholders(credentials.rules) if proven.get(name) is None}


def check_name(name: str, what: str, longest: int = MAX_NAME_BYTES) -> None:
    """Validate a name of at most `longest` UTF-8 bytes; `what` labels it in errors.

    Raises:
        InvalidError: It is empty, too long or not a valid MQTT string.
    """
    if not name:
        raise InvalidError(f"the {what} is empty: give it at least one character")
    try:
        length = len(name.encode())
    except UnicodeEncodeError:
        raise InvalidError(f"the {what} is not valid UTF-8: retype it") from None
    if length > longest:
        raise InvalidError(f"the {what} has {length} bytes of UTF-8, {longest} are allowed: shorten it")
    if "\0" in name:
        raise InvalidError(f"the {what} contains U+0000, which MQTT forbids: remove it")


class X509Lookup(Protocol):
    """The X.509 provider's database queries. Blocking: call them in a thread."""

    def x509(self) -> Sequence[X509Credentials]:
        """All X.509 credentials: exact names first, then patterns, each sorted by name.

        Raises:
            DatabaseUnavailableError: The database is unavailable (`sluicemq.identity.errors`).
        """
        ...

    def revision(self) -> int:
        """A counter that increases with every credentials change; cheap enough to validate a cache."""
        ...


class ScramLookup(Protocol):
    """The SCRAM provider's database query. Blocking: call it in a thread."""

    def scram(self, username: str) -> ScramCredentials | None:
        """A user's SCRAM credentials, if any.

        Raises:
            DatabaseUnavailableError: The database is unavailable (`sluicemq.identity.errors`).
        """
        ...
