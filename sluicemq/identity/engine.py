"""Creates the identity database's engine with `sluicemq.stores.sql_engine`, and restricts access to an SQLite file."""

import os
import re
from pathlib import Path

from sqlalchemy import Engine, exc
from sqlalchemy.engine import URL

from sluicemq.identity.errors import DatabaseUnavailableError, DatabaseUrlError, DatabaseVersionError
from sluicemq.identity.models import RevisionRow
from sluicemq.stores import sql_engine
from sluicemq.stores.open import MYSQL_SCHEMES, SQL_SCHEMES
from sluicemq.stores.schemas import IDENTITY

_OWNER_ONLY = 0o600


def create(url: str) -> Engine:
    """An engine on a database that has this release's schema. An empty one gets it.

    Raises:
        DatabaseUrlError: The URL is invalid, or its driver is not installed.
        DatabaseUnavailableError: The database is unavailable.
        DatabaseVersionError: The database is of another release.
    """
    engine = connect(url)
    try:
        found = sql_engine.establish(engine, IDENTITY)
    except exc.SQLAlchemyError as error:
        engine.dispose()
        raise DatabaseUnavailableError(shown(url), sql_engine.reason(error)) from None
    if found != IDENTITY.revision:
        engine.dispose()
        raise DatabaseVersionError(IDENTITY.mismatch(shown(url), found))
    return engine


def connect(url: str) -> Engine:
    """An engine on the database, whatever its schema. Raises `DatabaseUrlError`."""
    scheme = url.partition("://")[0].lower()
    if scheme not in (*SQL_SCHEMES, *MYSQL_SCHEMES):
        # Do not quote the URL: it may contain a password anywhere.
        raise DatabaseUrlError("the database URL must begin with sqlite:/// or postgresql:// or mysql://")
    try:
        parsed = sql_engine.parse_url(url)
        return _sqlite(parsed) if scheme == "sqlite" else sql_engine.server(parsed, hide_parameters=True)
    except ModuleNotFoundError as error:
        raise DatabaseUrlError(sql_engine.missing_driver(shown(url), error)) from error
    except (exc.ArgumentError, ValueError) as error:
        if isinstance(error, DatabaseUrlError):
            raise
        raise DatabaseUrlError(
            f"invalid database URL {scheme}://…: use {scheme}://user:password@host:port/database, and "
            "encode characters such as @ : / in the password as %40 %3A %2F"
        ) from None


def is_new(url: str) -> bool:
    """Whether `create` would make an identity database there. It changes nothing.

    Raises:
        DatabaseUnavailableError: The database is unavailable.
    """
    if url.partition("://")[0].lower() not in (*SQL_SCHEMES, *MYSQL_SCHEMES):
        return False  # `create` says what is wrong with it
    try:
        return sql_engine.lacks_table(url, RevisionRow.__tablename__)
    except exc.SQLAlchemyError as error:
        raise DatabaseUnavailableError(shown(url), sql_engine.reason(error)) from None


def location(url: str) -> str:
    """Where a valid URL points, for a message: the absolute path of a file, or the URL without its password."""
    parsed = sql_engine.parse_url(url)
    return str(Path(parsed.database or "").absolute()) if parsed.drivername == "sqlite" else shown(url)


def shown(url: str) -> str:
    """Redact a URL for logs and errors, even if its password has unescaped characters."""
    without_password = re.sub(r"^([^:/]+://[^:/@]*):.*@", r"\1:***@", url, flags=re.DOTALL)
    return without_password.partition("?")[0]


def _sqlite(url: URL) -> Engine:
    if not url.database or url.database == ":memory:":
        raise DatabaseUrlError("an SQLite database needs a file: use a URL such as sqlite:///identity.db")
    path = Path(url.database)
    if not path.parent.is_dir():
        raise DatabaseUrlError(f"the database directory {path.parent} does not exist: create it")
    _restrict_to_owner(path)
    # A machine crash must not undo a password change or a block.
    return sql_engine.sqlite(url, "FULL", hide_parameters=True)


def _restrict_to_owner(path: Path) -> None:
    """Create the file with owner-only permissions, or restrict an existing file that we own."""
    try:
        # Never open a usable file: closing any descriptor releases all of this process's SQLite locks on it.
        if not (path.is_file() and os.access(path, os.R_OK | os.W_OK)):
            os.close(os.open(path, os.O_RDWR | os.O_CREAT, _OWNER_ONLY))
        status = path.stat()
        if status.st_mode & 0o077 and status.st_uid == os.geteuid():
            path.chmod(_OWNER_ONLY)
    except OSError as error:
        raise DatabaseUrlError(f"the database file {path} cannot be opened: {error.strerror}") from error
