"""The identity database, with a revision counter for each group of tables.

Every change increments its group's revision in the same transaction, which serializes the group's changes: a reader
that sees a revision sees all changes up to it. All calls block, so gateways make them in a thread.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from enum import StrEnum

from sqlalchemy import Connection, Delete, Engine, exc, select, update
from sqlalchemy.orm import Session

from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.identity.engine import create, shown
from sluicemq.identity.errors import DatabaseUnavailableError
from sluicemq.identity.models import RevisionRow
from sluicemq.stores import sql_engine

BATCH_ROWS = 500
"""Rows in one statement; below SQLite's limit on bound values."""

_REVISIONS = select(RevisionRow.table_group, RevisionRow.revision)


class Group(StrEnum):
    """Tables that change together."""

    CREDENTIALS = "credentials"
    USERS = "users"
    SHARED_SUBSCRIPTIONS = "shared_subscriptions"
    BLOCKED = "blocked"
    AUTHENTICATION = "authentication"


def _epoch_seconds() -> float:
    return epoch_ms() / 1_000


class Database:
    """A database of this release, created by `open_database` and shared by the repositories."""

    def __init__(self, engine: Engine, shown_url: str, clock: Callable[[], float] = _epoch_seconds) -> None:
        """`engine` comes from `identity.engine.create`; `shown_url` has no password; `clock` returns epoch seconds."""
        self._engine = engine
        self._reader = sql_engine.reading(engine)
        self._writer = sql_engine.writing(engine)
        self._shown_url = shown_url
        self._clock = clock

    def revisions(self) -> dict[Group, int]:
        """The revision of each group; cheap enough to poll every second."""
        with self.read_connection() as connection:
            rows = connection.execute(_REVISIONS).all()
        known = {row.table_group: row.revision for row in rows}
        return {group: known[group] for group in Group}

    def close(self) -> None:
        """Close all connections."""
        self._engine.dispose()

    def now_ms(self) -> int:
        """The current time in epoch milliseconds."""
        return int(self._clock() * 1000)

    @contextmanager
    def reading(self) -> Iterator[Session]:
        """A transaction that reads from one snapshot.

        Raises:
            DatabaseUnavailableError: The database is unavailable.
        """
        with self._translating_errors(), Session(self._reader) as session, session.begin():
            yield session

    @contextmanager
    def read_connection(self) -> Iterator[Connection]:
        """Like `reading`, for prebuilt statements, which a `Session` would only slow down.

        Raises:
            DatabaseUnavailableError: The database is unavailable.
        """
        with self._translating_errors(), self._reader.begin() as connection:
            yield connection

    @contextmanager
    def writing(self) -> Iterator[Session]:
        """A transaction for writes that need no new revision; rolled back if the block raises.

        Raises:
            DatabaseUnavailableError: The database is unavailable.
        """
        with self._translating_errors(), Session(self._writer) as session, session.begin():
            yield session

    @contextmanager
    def changing(self, group: Group) -> Iterator[tuple[Session, int]]:
        """A transaction that changes a group, with its new revision; both are rolled back if the block raises.

        Raises:
            DatabaseUnavailableError: The database is unavailable.
        """
        with self.writing() as session:
            is_group = RevisionRow.table_group == group.value
            session.execute(update(RevisionRow).where(is_group).values(revision=RevisionRow.revision + 1))
            yield session, session.scalars(select(RevisionRow.revision).where(is_group)).one()

    @contextmanager
    def _translating_errors(self) -> Iterator[None]:
        try:
            yield
        except exc.SQLAlchemyError as error:
            raise DatabaseUnavailableError(self._shown_url, sql_engine.reason(error)) from None


def delete_rows(session: Session, statement: Delete) -> int:
    """Run a DELETE, and return the number of deleted rows."""
    return session.connection().execute(statement).rowcount


def open_database(url: str, *, clock: Callable[[], float] = _epoch_seconds) -> Database:
    """Connect to the identity database. An empty one gets its tables.

    Args:
        url: `sqlite:///file` (four slashes for an absolute path; the file gets mode 0600), or
            `postgresql://`, `mysql://` or `mariadb://` followed by `[user:password@]host[:port]/database`.
        clock: Returns epoch seconds.

    Raises:
        DatabaseUrlError: The URL is invalid or unsupported.
        DatabaseUnavailableError: The database is unavailable.
        DatabaseVersionError: The database is of another release.
    """
    return Database(create(url), shown(url), clock)
