"""The current schema of the identity database (docs/identity.md); changes need a migration.

Times are epoch milliseconds. A `*_key` is the hex SHA-256 of a unique value, since a client id may be too long for an
index.
"""

from sqlalchemy import BigInteger, Integer
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

from sluicemq.stores.sql_types import KEY, TEXT


class Model(DeclarativeBase):
    """The declarative base of all tables."""

    type_annotation_map = {str: TEXT, int: BigInteger}  # noqa: RUF012


class RevisionRow(Model):
    """The change counter of a group of tables."""

    __tablename__ = "identity_revision"
    table_group: Mapped[str] = mapped_column(KEY, primary_key=True)
    revision: Mapped[int]


# SQLite generates ids only for INTEGER columns; AUTOINCREMENT prevents their reuse.
def _id() -> Mapped[int]:
    return mapped_column(BigInteger().with_variant(Integer, "sqlite"), primary_key=True, autoincrement=True)


class CredentialsRow(Model):
    """Credentials of MQTT clients, of whatever kind; columns of other kinds are null."""

    __tablename__ = "mqtt_credentials"
    __table_args__ = {"sqlite_autoincrement": True}  # noqa: RUF012
    id: Mapped[int] = _id()
    name: Mapped[str] = mapped_column(KEY, unique=True)
    kind: Mapped[str] = mapped_column(KEY, index=True)
    client_type: Mapped[str]
    lookup_key: Mapped[str] = mapped_column(KEY, unique=True)
    """Derived from the kind, the client id and the user name by `credentials_row.lookup_key`."""
    client_id: Mapped[str | None]
    username: Mapped[str | None]
    password_hash: Mapped[str | None]
    common_name: Mapped[str | None]
    is_pattern: Mapped[bool]
    scram_verifiers: Mapped[str | None]
    """JSON: mechanism → [iterations, salt, stored key, server key], the last three in hex."""
    publish_rules: Mapped[str | None]
    """JSON list of patterns, as in `subscribe_rules`; null: everything is allowed."""
    subscribe_rules: Mapped[str | None]
    revision: Mapped[int]
    is_enabled: Mapped[bool]
    max_connections: Mapped[int | None]
    publish_rate: Mapped[str | None]
    max_subscriptions: Mapped[int | None]
    mount_point: Mapped[str | None] = mapped_column(KEY, index=True)
    client_id_prefix: Mapped[str | None]
    all_tenants: Mapped[bool]


class UserRow(Model):
    """Users of the console and admin API."""

    __tablename__ = "admin_user"
    __table_args__ = {"sqlite_autoincrement": True}  # noqa: RUF012
    id: Mapped[int] = _id()
    name: Mapped[str] = mapped_column(KEY, unique=True)
    created_at: Mapped[int]
    role: Mapped[str] = mapped_column(KEY)


class UserCredentialsRow(Model):
    """An admin user's password hash; a separate table, so that listing users reads no hashes."""

    __tablename__ = "admin_user_credentials"
    user_id: Mapped[int] = mapped_column(primary_key=True, autoincrement=False)
    password_hash: Mapped[str]
    changed_at: Mapped[int]


class LoginRow(Model):
    """A browser login, or an API token if it has a name."""

    __tablename__ = "admin_login"
    token_key: Mapped[str] = mapped_column(KEY, primary_key=True)
    """Hex SHA-256 of the token, so that the table reveals no usable token."""
    user_id: Mapped[int] = mapped_column(index=True)
    name: Mapped[str | None]
    created_at: Mapped[int]
    expires_at: Mapped[int]


class SharedSubscriptionRow(Model):
    """Shared-subscription topics for APPLICATION clients."""

    __tablename__ = "shared_subscription"
    filter_key: Mapped[str] = mapped_column(KEY, primary_key=True)
    filter: Mapped[str]
    partitions: Mapped[int]


class AuthenticationRow(Model):
    """The stored configuration of authentication providers."""

    __tablename__ = "authentication_choice"
    part: Mapped[str] = mapped_column(KEY, primary_key=True)
    """`order`, or a provider's name."""
    value: Mapped[str]
    """JSON: the list of enabled providers, or an object of the provider's settings, secrets among them."""


class BlockedRow(Model):
    """Block list entries."""

    __tablename__ = "blocked_client"
    entry_key: Mapped[str] = mapped_column(KEY, primary_key=True)
    """Hash of `subject`, `value`, `is_pattern`, and `mount_point` unless that is null."""
    subject: Mapped[str]
    value: Mapped[str]
    is_pattern: Mapped[bool]
    reason: Mapped[str]
    expires_at: Mapped[int | None]
    created_at: Mapped[int]
    mount_point: Mapped[str | None] = mapped_column(KEY)


class UnauthorizedRow(Model):
    """Recently rejected clients; one row per client id, as the cluster names it."""

    __tablename__ = "unauthorized_client"
    client_key: Mapped[str] = mapped_column(KEY, primary_key=True)
    client_id: Mapped[str]
    address: Mapped[str]
    username: Mapped[str | None]
    reason: Mapped[str]
    last_at: Mapped[int] = mapped_column(index=True)
    attempts: Mapped[int]


class AuditRow(Model):
    """The audit trail (sluicemq.identity.audit)."""

    __tablename__ = "audit_entry"
    id: Mapped[str] = mapped_column(KEY, primary_key=True)
    """The time in nanoseconds and a random suffix, so that it sorts by age and merges with a restored trail."""
    at: Mapped[int]
    expires_at: Mapped[int] = mapped_column(index=True)
    user_name: Mapped[str]
    source: Mapped[str]
    address: Mapped[str]
    action: Mapped[str]
    details: Mapped[str]
    """A JSON object."""
    summary: Mapped[str]
