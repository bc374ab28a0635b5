"""SQLite, PostgreSQL and MySQL engines: connection setup, schemas and transaction isolation."""

import fcntl
import os
import stat
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from importlib.resources import files
from importlib.resources.abc import Traversable
from pathlib import Path
from typing import Any

from sqlalchemy import (
    Connection,
    Engine,
    Text,
    column,
    create_engine,
    event,
    exc,
    inspect,
    make_url,
    select,
    table,
    text,
)
from sqlalchemy.engine import URL, ExceptionContext

from sluicemq.stores import mysql
from sluicemq.stores.errors import StoreUnavailableError, StoreUrlError, StoreVersionError
from sluicemq.stores.schemas import SESSIONS, Schema

_WAIT_SECONDS = 30  # for another writer of the same file
_SOCKET_TIMEOUT = 30
"""A server's read timeout in seconds, unless the URL sets `socket_timeout`. A batch's statements take far less."""
_SLOW_SECONDS = 3_600
"""The read timeout for statements that scan a table."""
_DRIVERS = {
    "postgresql": "postgresql+psycopg",
    **dict.fromkeys(("mysql", "mariadb", "mariadb+pymysql"), "mysql+pymysql"),  # this dialect detects MariaDB
}
_URL_ERRORS = (exc.ArgumentError, ValueError, ModuleNotFoundError)
_migrating = threading.Lock()
"""Alembic uses module-level state, so a process can run only one migration at a time."""


def create(url: str, shown_url: str, schema: Schema = SESSIONS) -> Engine:
    """An engine on a database that has this release's schema. An empty one gets it.

    Raises:
        StoreUrlError: The URL is invalid, or its driver is not installed.
        StoreUnavailableError: The database is unavailable.
        StoreVersionError: The database is of another release.
    """
    engine = connect(url, shown_url)
    try:
        found = establish(engine, schema)
    except exc.SQLAlchemyError as error:
        engine.dispose()
        raise StoreUnavailableError(shown_url, reason(error)) from error
    if found != schema.revision:
        engine.dispose()
        raise StoreVersionError(schema.mismatch(shown_url, found))
    return engine


def connect(url: str, shown_url: str) -> Engine:
    """An engine on a store, whatever its schema; `shown_url` has no password. Raises `StoreUrlError`."""
    try:
        parsed = parse_url(url)
        return _sqlite(parsed) if parsed.drivername == "sqlite" else server(parsed)
    except ModuleNotFoundError as error:
        raise StoreUrlError(missing_driver(shown_url, error)) from error
    except (exc.ArgumentError, ValueError) as error:
        raise StoreUrlError(f"invalid store URL {shown_url}: {error}") from error


def parse_url(url: str) -> URL:
    """Parse a database URL, selecting psycopg for PostgreSQL and PyMySQL for MySQL and MariaDB.

    Raises:
        ArgumentError, ValueError: The URL is invalid.
    """
    parsed = make_url(url)
    return parsed.set(drivername=_DRIVERS.get(parsed.drivername, parsed.drivername))


def lacks_table(url: str, name: str) -> bool:
    """Whether a database lacks a table, or is a missing file. It creates and changes nothing.

    False for a URL that is invalid or has no driver, which opening the database explains.

    Raises:
        SQLAlchemyError: The database is unavailable.
    """
    try:
        with _unchanged(url) as connection:
            return connection is None or not inspect(connection).has_table(name)
    except _URL_ERRORS:
        return False


@contextmanager
def _unchanged(url: str) -> Iterator[Connection | None]:
    """A connection that creates and configures nothing; None for a missing file."""
    parsed = parse_url(url)
    if parsed.drivername != "sqlite":
        engine = server(parsed)
    elif os.path.isfile(parsed.database or ""):  # noqa: PTH113 - Path raises for a folder without access
        engine = create_engine(parsed, connect_args={"timeout": _WAIT_SECONDS})  # `sqlite` would turn on WAL
    else:
        yield None
        return
    try:
        with engine.connect() as connection:
            yield connection
    finally:
        engine.dispose()


def missing_driver(shown_url: str, error: ModuleNotFoundError) -> str:
    """The message for a driver that is not installed."""
    extra = "postgresql" if shown_url.startswith("postgresql") else "mysql"
    return f"{shown_url} needs {error.name}: install sluicemq[{extra}]"


def _sqlite(url: URL) -> Engine:
    if not url.database or url.database == ":memory:":
        raise StoreUrlError("an SQLite store needs a file: use a URL such as sqlite:///store.db")
    if not (folder := Path(url.database).parent).is_dir():
        raise StoreUrlError(f"the store directory {folder} does not exist: create it")
    _close_to_others(Path(url.database))
    # Losing the last transactions is safe: the position rolls back with them, and the sink replays from there.
    return sqlite(url, "NORMAL")


def _close_to_others(path: Path) -> None:
    """SQLite would create the file readable by all users. Its other files get the same permissions."""
    with suppress(OSError):  # it exists, or SQLite will report why it cannot
        path.touch(0o600, exist_ok=False)  # opening an existing file would release this process's locks on it
    with suppress(OSError):  # it belongs to somebody else
        if (
            path.stat().st_mode & stat.S_IRWXO
        ):  # the default, whereas a group's access alone is somebody's choice
            path.chmod(0o600)


def reading(engine: Engine) -> Engine:
    """The engine for transactions that read from one snapshot."""
    if engine.dialect.name == "sqlite":
        return engine  # a deferred transaction already does
    return engine.execution_options(isolation_level="REPEATABLE READ")


def writing(engine: Engine) -> Engine:
    """The engine for transactions serialized by a lock. SQLite takes its write lock at BEGIN.

    A server uses READ COMMITTED, so that a transaction sees the changes of the one it waited for.
    """
    if engine.dialect.name == "sqlite":
        return engine.execution_options(sluicemq_begin="BEGIN IMMEDIATE")
    return engine.execution_options(isolation_level="READ COMMITTED")


def reason(error: exc.SQLAlchemyError) -> str:
    """The first line of the driver's error; SQLAlchemy's own message would expose the statement's parameters."""
    cause = error.orig if isinstance(error, exc.DBAPIError) and error.orig else error
    return (str(cause).splitlines() or [type(cause).__name__])[0]


@contextmanager
def begin_slow(engine: Engine) -> Iterator[Connection]:
    """Begin a transaction whose duration grows with the tables, and which the socket timeout must not cut short."""
    with engine.begin() as connection:
        if engine.dialect.name != "postgresql":
            is_mysql = engine.dialect.name == "mysql"
            with mysql.read_timeout(connection, _SLOW_SECONDS) if is_mysql else nullcontext():
                yield connection
            return
        connection.exec_driver_sql("SET LOCAL lock_timeout = 0")
        driver: Any = connection.connection.driver_connection
        usual = driver.socket_timeout
        driver.socket_timeout = max(usual, _SLOW_SECONDS)
        try:
            yield connection
        finally:
            driver.socket_timeout = usual


def misconfiguration(engine: Engine, shown_url: str) -> str | None:
    """Why the database cannot store every client id and topic; None if it can."""
    if engine.dialect.name != "postgresql":
        return None
    with engine.connect() as connection:
        encoding = connection.scalar(text("SHOW server_encoding"))
    if encoding in ("UTF8", "SQL_ASCII"):  # the second stores any bytes
        return None
    return (
        f"{shown_url} has encoding {encoding} and cannot store all client ids and topics: use a UTF8 database"
    )


def server(url: URL, **options: Any) -> Engine:
    """An engine on PostgreSQL or MySQL; `url` is from `parse_url`, and `options` are `create_engine`'s.

    Raises:
        ModuleNotFoundError: The driver is not installed.
        ValueError: The URL's `socket_timeout` or `prepare_threshold` is invalid.
    """
    seconds = str(url.query.get("socket_timeout", _SOCKET_TIMEOUT))
    if not seconds.isdecimal() or not int(seconds):
        raise ValueError("socket_timeout must be a whole number of seconds, at least 1")
    url = url.difference_update_query(["socket_timeout"])
    options |= {
        "pool_pre_ping": True,  # a server restart breaks pooled connections
        "pool_timeout": _WAIT_SECONDS,
        # No error tells a reader that its server was demoted. This is also below our `wait_timeout` for MySQL.
        "pool_recycle": int(seconds),
    }
    if url.get_backend_name() == "mysql":
        engine = mysql.create(url, int(seconds), **options)
        is_read_only = mysql.is_read_only
    else:
        from sluicemq.stores import postgresql  # psycopg is optional

        engine = postgresql.create(url, int(seconds), **options)
        is_read_only = postgresql.is_read_only

    @event.listens_for(engine, "handle_error")
    def leave_replica(context: ExceptionContext) -> None:
        """Replace all pooled connections, so that the next attempt finds the new primary."""
        if is_read_only(context.original_exception):
            context.is_disconnect = True

    return engine


def sqlite(url: URL, synchronous: str, **options: Any) -> Engine:
    """Create an SQLite engine for use with `reading` and `writing`.

    Args:
        url: The database URL.
        synchronous: With `FULL`, commits survive a machine crash; with `NORMAL`, the last ones may roll back.
        options: Passed to `create_engine`.
    """
    engine = create_engine(url, connect_args={"timeout": _WAIT_SECONDS}, **options)

    @event.listens_for(engine, "connect")
    def set_up(connection: Any, _: Any) -> None:
        # Disable sqlite3's implicit transactions, which do not cover reads.
        connection.isolation_level = None
        _enable_wal(connection, Path(str(url.database)).parent)
        connection.execute(f"PRAGMA synchronous={synchronous}")

    @event.listens_for(engine, "begin")
    def begin(connection: Connection) -> None:
        connection.exec_driver_sql(connection.get_execution_options().get("sluicemq_begin", "BEGIN"))

    return engine


def _enable_wal(connection: Any, folder: Path) -> None:
    """Enable WAL, so that readers and the writer do not block each other. Its files inherit the database's mode.

    Changing the journal mode fails under contention instead of waiting, hence the directory lock.
    """
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        connection.execute("PRAGMA journal_mode=WAL")
    finally:
        os.close(descriptor)


def establish(engine: Engine, schema: Schema) -> str:
    """Create the schema unless the database has some revision of it, and return the revision that it then has."""
    with engine.connect() as connection:
        if _revision(connection, schema) == schema.revision:
            return schema.revision
    # Gateways and sinks start together, so another one may be creating it.
    with _changing(engine, schema) as connection:
        if found := _revision(connection, schema):
            return found
        _run_alembic(connection, schema, schema.revision)
    return schema.revision


def migrate(engine: Engine, schema: Schema, revision: str) -> None:
    """Apply the revisions up to this one. Only `admin.upgrade` may do that to a database that has data."""
    with _changing(engine, schema) as connection:
        _run_alembic(connection, schema, revision)


def _revision(connection: Connection, schema: Schema) -> str | None:
    if not inspect(connection).has_table(schema.version_table):
        return None
    return connection.scalar(select(column("version_num", Text)).select_from(table(schema.version_table)))


@contextmanager
def _changing(engine: Engine, schema: Schema) -> Iterator[Connection]:
    """A transaction in which no other process or thread changes the schema."""
    is_mysql = engine.dialect.name == "mysql"
    named = mysql.named_lock(engine, schema.lock, _SLOW_SECONDS) if is_mysql else nullcontext()
    with _migrating, named, begin_slow(writing(engine)) as connection:
        if engine.dialect.name == "postgresql":
            connection.execute(text("SELECT pg_advisory_xact_lock(:lock)"), {"lock": schema.lock})
        yield connection


def _run_alembic(connection: Connection, schema: Schema, revision: str) -> None:
    from alembic import command  # most starts need none
    from alembic.config import Config

    with _in_folder(files(schema.scripts)) as folder:
        config = Config(attributes={"connection": connection})
        config.set_main_option("script_location", str(folder))
        command.upgrade(config, revision)


@contextmanager
def _in_folder(scripts: Traversable) -> Iterator[Path]:
    """Extract the scripts if needed: Alembic requires a directory, but Spark executors import from a wheel."""
    if isinstance(scripts, Path):
        yield scripts
        return
    with tempfile.TemporaryDirectory() as folder:
        _copy(scripts, Path(folder))
        yield Path(folder)


def _copy(source: Traversable, target: Path) -> None:
    for entry in source.iterdir():
        path = target / entry.name
        if entry.is_dir():
            path.mkdir()
            _copy(entry, path)
        else:
            path.write_bytes(entry.read_bytes())
