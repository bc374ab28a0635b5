"""The `--database` option, and opening the identity database for a subcommand."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from tempfile import TemporaryDirectory
from typing import Annotated, Any

import typer

from admin.cli.console import notify
from admin.errors import AdminError, UsageError
lazy from sluicemq.configuration.sections.shared import AdminSection
lazy from sluicemq.identity.audit import AuditTrail
lazy from sluicemq.identity.blocked import BlockedClients
lazy from sluicemq.identity.database import Database, open_database
lazy from sluicemq.identity.engine import is_new, location
lazy from sluicemq.identity.errors import DatabaseUrlError, IdentityError, InvalidError
lazy from sluicemq.identity.shared_subscriptions import SharedSubscriptions
lazy from sluicemq.identity.stored_credentials import StoredCredentials
lazy from sluicemq.identity.unauthorized import UnauthorizedClients
lazy from sluicemq.identity.users import Users

_OPTION: Any = typer.Option(
    "--database",
    envvar="SLUICEMQ_DATABASE",
    help="Identity database: sqlite:///FILE, postgresql://USER@HOST/DATABASE or mysql://USER@HOST/DATABASE."
    " Use the environment variable if the URL has a password.",
    show_default=False,
)
DatabaseUrl = Annotated[str, _OPTION]
OptionalDatabaseUrl = Annotated[str | None, _OPTION]


class Repositories:
    """The repositories of the identity database."""

    def __init__(self, database: Database) -> None:
        self.credentials = StoredCredentials(database)
        self.users = Users(database)
        self.blocked = BlockedClients(database)
        self.unauthorized = UnauthorizedClients(database)
        self.shared = SharedSubscriptions(database)
        self.audit = AuditTrail(database, audit_days())


@contextmanager
def identity_database(url: str) -> Iterator[Repositories]:
    """Open the database, creating its tables if needed.

    Raises:
        UsageError: The URL or a value used in the block is invalid.
        AdminError: The database is unavailable, or a record is missing or already exists.
    """
    with plain_errors(), closing(open_or_create(url)) as database:
        yield Repositories(database)


def open_or_create(url: str) -> Database:
    """Like `open_database`, but it says if the database is new, because the URL may be mistyped."""
    was_missing = is_new(url)
    database = open_database(url)
    if was_missing:
        notify(f"Created a new identity database at {location(url)}")
    return database


@contextmanager
def dry_run_database(url: str) -> Iterator[str]:
    """The URL for a dry run: that of a temporary database, if opening the given one would create it."""
    with plain_errors():
        exists = not is_new(url)
    if exists:
        yield url
        return
    notify(f"Would create a new identity database at {location(url)}")
    with TemporaryDirectory() as folder:
        empty = f"sqlite:///{folder}/identity.db"
        open_database(empty).close()
        yield empty


def audit_days() -> float:
    """The configured retention of the audit trail; raises `ConfigurationError`."""
    return AdminSection.load().audit_days


@contextmanager
def plain_errors() -> Iterator[None]:
    """Translate an IdentityError into the matching AdminError."""
    try:
        yield
    except (DatabaseUrlError, InvalidError) as error:
        raise UsageError(f"{error}.") from error
    except IdentityError as error:
        raise AdminError(f"{error}.") from error
