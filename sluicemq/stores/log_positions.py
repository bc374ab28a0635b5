"""Kafka offsets kept in SQL, committed in the same transaction as the rows they cover."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from urllib.parse import urlsplit

from sqlalchemy import (
    BigInteger,
    Column,
    Connection,
    Engine,
    Integer,
    MetaData,
    Table,
    exc,
    insert,
    select,
    update,
)

from sluicemq.stores import sql_engine
from sluicemq.stores.errors import StalePositionError, StoreUnavailableError, StoreUrlError
from sluicemq.stores.open import MYSQL_SCHEMES, SQL_SCHEMES, shown
from sluicemq.stores.schemas import Schema


def positions_table(name: str, metadata: MetaData) -> Table:
    """A table of next offsets by Kafka partition."""
    return Table(
        name,
        metadata,
        Column("kafka_partition", Integer, primary_key=True, autoincrement=False),
        Column("next_offset", BigInteger, nullable=False),
    )


class LogDatabase:
    """A database fed from a Kafka topic; used by the message and statistics stores."""

    def __init__(self, url: str, schema: Schema, positions: Table, *, supports_mysql: bool = False) -> None:
        """Open the database. An empty one gets its tables.

        Args:
            url: `sqlite:///file` or `postgresql://user:password@host/database`.
            schema: Its schema.
            positions: A table from `positions_table`.
            supports_mysql: Whether `mysql://` and `mariadb://` URLs are accepted too.

        Raises:
            StoreUrlError: The URL is invalid or unsupported.
            StoreUnavailableError: The database is unavailable.
            StoreVersionError: The database is of another release.
        """
        if urlsplit(url).scheme not in (*SQL_SCHEMES, *(MYSQL_SCHEMES if supports_mysql else ())):
            mysql = " or mysql://" if supports_mysql else ""
            raise StoreUrlError(f"the database URL must begin with sqlite:/// or postgresql://{mysql}")
        self._shown_url = shown(url)
        self._engine: Engine = sql_engine.create(url, self._shown_url, schema)
        self._reader = sql_engine.reading(self._engine)
        self._writer = sql_engine.writing(self._engine)
        self._positions = positions

    def positions(self, partitions: Iterable[int]) -> dict[int, int | None]:
        """The next offset of each partition; None if nothing is stored for it."""
        table = self._positions
        with self._translating_errors(), self._reader.begin() as connection:
            found = {row.kafka_partition: row.next_offset for row in connection.execute(select(table))}
        return {partition: found.get(partition) for partition in partitions}

    @contextmanager
    def reading(self) -> Iterator[Connection]:
        """A transaction for searches, which may be slow; it reads from one snapshot.

        Raises:
            StoreUnavailableError: The store is unavailable.
        """
        with self._translating_errors(), sql_engine.begin_slow(self._reader) as connection:
            yield connection

    @contextmanager
    def writing(self) -> Iterator[Connection]:
        """A transaction for maintenance, which may be slow; rolled back if the block raises.

        Raises:
            StoreUnavailableError: The store is unavailable.
        """
        with self._translating_errors(), sql_engine.begin_slow(self._writer) as connection:
            yield connection

    def advance(
        self, partition: int, begins: int | None, next_offset: int, write: Callable[[Connection], None]
    ) -> None:
        """Atomically call `write` and advance the partition from `begins` to `next_offset`.

        Raises:
            StalePositionError: The stored position is not `begins`.
            StoreUnavailableError: The database is unavailable.
        """
        table = self._positions
        try:
            with self._translating_errors(), self._writer.begin() as connection:
                locked = select(table.c.next_offset).filter_by(kafka_partition=partition).with_for_update()
                stored = connection.scalar(locked)
                if stored != begins:
                    raise StalePositionError(partition, begins, stored)
                if stored is None:
                    values = {"kafka_partition": partition, "next_offset": next_offset}
                    connection.execute(insert(table).values(values))
                else:
                    moved = update(table).filter_by(kafka_partition=partition)
                    connection.execute(moved.values(next_offset=next_offset))
                write(connection)
        except exc.IntegrityError as error:
            # A concurrent writer inserted the partition's position, or one of the rows, first.
            raise StalePositionError(partition, begins, None) from error

    def misconfiguration(self) -> str | None:
        """A server setting that can reject messages, with its remedy; None if there is none."""
        with self._translating_errors():
            return sql_engine.misconfiguration(self._engine, self._shown_url)

    def close(self) -> None:
        """Close the connections."""
        self._engine.dispose()

    @contextmanager
    def _translating_errors(self) -> Iterator[None]:
        try:
            yield
        except exc.IntegrityError:
            raise
        except exc.SQLAlchemyError as error:
            raise StoreUnavailableError(self._shown_url, sql_engine.reason(error)) from error
