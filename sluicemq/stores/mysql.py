"""MySQL and MariaDB, through PyMySQL."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from sqlalchemy import Connection, Engine, create_engine, exc, text
from sqlalchemy.engine import URL

_CONNECT_SECONDS = 5
_READ_ONLY_ERRORS = (1290, 1792, 1836)
"""ER_OPTION_PREVENTS_STATEMENT (`read_only`), ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION and ER_READ_ONLY_MODE."""
_LOCK_NAME = "CONCAT('sluicemq-', :lock, '-', LEFT(SHA2(DATABASE(), 256), 32))"
"""Named locks are server-wide, and have at most 64 characters."""


def create(url: URL, socket_timeout: int, **options: Any) -> Engine:
    """An engine whose operations fail after `socket_timeout` seconds of silence; `options` are `create_engine`'s.

    Raises:
        ModuleNotFoundError: The driver is not installed.
        ValueError: The URL names no database.
    """
    if not url.database:
        raise ValueError("it names no database")
    session = {
        # Reject a value that does not fit, whatever the server's default mode.
        "sql_mode": "'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION'",
        "default_storage_engine": "InnoDB",
        "innodb_lock_wait_timeout": socket_timeout,
        # A lost client must not keep its locks for the default 8 hours.
        "wait_timeout": 2 * socket_timeout,
    }
    arguments = {
        "charset": "utf8mb4",
        "binary_prefix": True,
        "connect_timeout": int(str(url.query.get("connect_timeout", _CONNECT_SECONDS))),
        "read_timeout": socket_timeout,
        "write_timeout": socket_timeout,
        "init_command": "SET " + ", ".join(f"{name} = {value}" for name, value in session.items()),
    }
    return create_engine(url, connect_args=arguments, **options)


def is_read_only(error: BaseException) -> bool:
    """Whether the server has rejected a write because it is not the primary."""
    return bool(error.args) and error.args[0] in _READ_ONLY_ERRORS


@contextmanager
def read_timeout(connection: Connection, seconds: int) -> Iterator[None]:
    """Raise a connection's read timeout within the block. PyMySQL has no public way to change it."""
    driver: Any = connection.connection.driver_connection
    usual = driver._read_timeout
    driver._read_timeout = max(usual, seconds)
    try:
        yield
    finally:
        driver._read_timeout = usual


@contextmanager
def named_lock(engine: Engine, lock: int, seconds: int) -> Iterator[None]:
    """Hold a lock of this database within the block, across the commits that schema changes imply."""
    with engine.connect() as connection:
        try:
            with read_timeout(connection, seconds):
                connection.exec_driver_sql(f"SET wait_timeout = {seconds}")
                if not connection.scalar(text(f"SELECT GET_LOCK({_LOCK_NAME}, {seconds})"), {"lock": lock}):
                    raise exc.TimeoutError("another process is still migrating it")
            yield
        finally:
            connection.invalidate()  # closing the connection releases the lock
