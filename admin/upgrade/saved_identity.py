"""Converts the identity database of an earlier release's backup, by migrating a temporary copy of it."""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from itertools import batched, groupby
from operator import itemgetter
from tempfile import TemporaryDirectory

from sqlalchemy import Engine, MetaData, exc

from admin.errors import AdminError
from sluicemq.identity import engine as identity_engine
from sluicemq.identity.database import BATCH_ROWS, Database
from sluicemq.identity.dump import Row, dump_rows
from sluicemq.stores import sql_engine
from sluicemq.stores.schemas import IDENTITY

type Rows = Callable[[], Iterator[Row]]
"""Reads the rows from their beginning."""

_UNNAMED_REVISION = "0007"
"""Takes the rows of a backup that names no revision: from 0004, the first with backups, only nullable columns came."""


@contextmanager
def current_rows(saved: Rows, revision: str | None) -> Iterator[Rows]:
    """The rows of a backup as this release stores them.

    Raises:
        AdminError: They are of a newer release, or cannot be converted.
    """
    revision = revision or _UNNAMED_REVISION
    if revision > IDENTITY.revision:
        raise AdminError(
            f"The backup's identity database has revision {revision}, and this release uses {IDENTITY.revision}:"
            " upgrade SluiceMQ."
        )
    if revision == IDENTITY.revision:
        yield saved
        return
    with TemporaryDirectory() as folder:  # only its owner can read it
        url = f"sqlite:///{folder}/identity.db"
        engine = identity_engine.connect(url)
        with closing(Database(engine, url)) as copy:
            try:
                sql_engine.migrate(engine, IDENTITY, revision)
                _fill(engine, saved())
                sql_engine.migrate(engine, IDENTITY, IDENTITY.revision)
            except exc.SQLAlchemyError as error:
                raise AdminError(
                    f"Cannot convert the backup's identity database in {folder}: {sql_engine.reason(error)}."
                    " If that disk is full, set TMPDIR."
                ) from None
            yield lambda: dump_rows(copy)


def _fill(engine: Engine, rows: Iterator[Row]) -> None:
    schema = MetaData()
    with engine.begin() as connection:
        schema.reflect(connection)
        connection.execute(schema.tables["identity_revision"].delete())  # the backup has its own counters
        for name, group in groupby(rows, itemgetter(0)):
            for batch in batched(group, BATCH_ROWS, strict=False):
                connection.execute(schema.tables[name].insert(), [values for _, values in batch])
