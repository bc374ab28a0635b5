"""Databases at an earlier revision."""

from contextlib import contextmanager

from sqlalchemy import MetaData

from admin.upgrade.context import Stores
from admin.upgrade.sql_stores import migrate_databases
from sluicemq.stores import sql_engine


@contextmanager
def old_database(url, schema, revision):
    """Yields a connection, and the tables by name."""
    engine, metadata = sql_engine.connect(url, url), MetaData()
    try:
        sql_engine.migrate(engine, schema, revision)
        with engine.begin() as connection:
            metadata.reflect(connection)
            yield connection, metadata.tables
    finally:
        engine.dispose()


def upgrade(**urls):
    """Returns the lines of progress."""
    lines = []
    migrate_databases(Stores("tbmq", **urls), lines.append)
    return lines
