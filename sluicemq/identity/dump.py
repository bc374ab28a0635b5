"""Copies all rows of the identity database, in a form that does not depend on the database server."""

import hashlib
import itertools
import json
from collections.abc import Iterable, Iterator
from typing import Any

from sqlalchemy import Connection, delete, func, insert, select

from sluicemq.identity.database import BATCH_ROWS, Database
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.models import AuditRow, Model, RevisionRow, UnauthorizedRow

Row = tuple[str, dict[str, Any]]
"""A table's name, and the values by column."""

_TABLES = Model.metadata.tables
_AUDIT = AuditRow.__tablename__
_FILLED_BY_ITSELF = (RevisionRow.__tablename__, UnauthorizedRow.__tablename__, _AUDIT)


def dump_rows(database: Database) -> Iterator[Row]:
    """All rows, from one snapshot."""
    with database.read_connection() as connection:
        for name, table in _TABLES.items():
            for row in connection.execute(select(table).execution_options(yield_per=BATCH_ROWS)).mappings():
                yield name, {str(column): value for column, value in row.items()}


def is_unused(database: Database) -> bool:
    """Whether nobody has added users, credentials or anything else."""
    with database.read_connection() as connection:
        return _is_unused(connection)


def is_loaded(database: Database, rows: Iterable[Row]) -> bool:
    """Whether it is in use, with exactly these users, credentials and so on."""
    return not is_unused(database) and _digest(dump_rows(database)) == _digest(rows)


def load_rows(database: Database, rows: Iterable[Row]) -> None:
    """Fill an unused database with rows of this release, in one transaction. The audit trail keeps its own entries too.

    Raises:
        InvalidError: The database is in use.
    """
    with database.writing() as session:
        session.execute(delete(RevisionRow))  # first: every change locks one of these rows
        session.execute(delete(UnauthorizedRow))
        if not _is_unused(session.connection()):
            raise InvalidError("the identity database is in use: give an empty one")
        for name, group in itertools.groupby(rows, lambda row: row[0]):
            while batch := [values for _, values in itertools.islice(group, BATCH_ROWS)]:
                if name == _AUDIT:
                    session.execute(delete(AuditRow).where(AuditRow.id.in_([row["id"] for row in batch])))
                session.execute(insert(_TABLES[name]), batch)
        if session.get_bind().dialect.name == "postgresql":  # whose sequences ignore the ids that are given
            for name, table in _TABLES.items():
                if (column := table.autoincrement_column) is not None:
                    sequence = func.pg_get_serial_sequence(name, column.name)
                    session.execute(
                        select(func.setval(sequence, func.coalesce(func.max(column), 0) + 1, False))
                    )


def _is_unused(connection: Connection) -> bool:
    tables = (table for name, table in _TABLES.items() if name not in _FILLED_BY_ITSELF)
    return all(connection.execute(select(table).limit(1)).first() is None for table in tables)


def _digest(rows: Iterable[Row]) -> int:
    """A sum of hashes, because each server returns rows in its own order."""
    texts = (json.dumps(row, sort_keys=True) for row in rows if row[0] not in _FILLED_BY_ITSELF)
    return sum(int.from_bytes(hashlib.sha256(text.encode()).digest()) for text in texts)
