"""Brings the SQL databases to this release's revisions, with Alembic."""

from collections.abc import Callable
from contextlib import closing
from functools import partial

from sqlalchemy import Engine, exc

from admin.upgrade.context import Progress, Stores
from sluicemq.identity import engine as identity_engine
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.database import open_database
from sluicemq.identity.errors import InvalidError
from sluicemq.stores import schemas, sql_engine
from sluicemq.stores.errors import StoreUnavailableError, StoreVersionError
from sluicemq.stores.open import SQL_SCHEMES, require_known_scheme, shown
from sluicemq.stores.schemas import Schema


def migrate_databases(stores: Stores, progress: Progress) -> None:
    """Migrate each database that was given and that exists."""
    sessions = stores.sessions
    if sessions and require_known_scheme(sessions) not in SQL_SCHEMES:
        sessions = None
    for schema, url in (
        (schemas.SESSIONS, sessions),
        (schemas.MESSAGES, stores.messages),
        (schemas.STATISTICS, stores.statistics),
    ):
        if url:
            _migrate(schema, url, shown(url), partial(sql_engine.connect, url, shown(url)), progress)
    # Last, because edges of an earlier release refuse new logins from then on.
    if url := stores.identity:
        connect = partial(identity_engine.connect, url)
        if _migrate(schemas.IDENTITY, url, identity_engine.shown(url), connect, progress):
            _report_useless_blocks(url, progress)


def _migrate(
    schema: Schema, url: str, shown_url: str, connect: Callable[[], Engine], progress: Progress
) -> bool:
    """Returns whether it has changed the database. Each revision is a transaction, which a new attempt skips."""
    try:
        if sql_engine.lacks_table(url, schema.version_table):
            return False
        engine = connect()
        try:
            found = sql_engine.establish(engine, schema)
            if found > schema.revision:
                raise StoreVersionError(schema.mismatch(shown_url, found))
            for number in range(int(found) + 1, int(schema.revision) + 1):
                progress(f"the {schema.name} at {shown_url}: revision {number} of {int(schema.revision)}")
                sql_engine.migrate(engine, schema, f"{number:04}")
        finally:
            engine.dispose()
    except exc.SQLAlchemyError as error:
        raise StoreUnavailableError(shown_url, sql_engine.reason(error)) from None
    return found != schema.revision


def _report_useless_blocks(url: str, progress: Progress) -> None:
    """The first releases stored blocks that match no client. Only their author knows what they should have been."""
    with closing(open_database(url)) as database:
        for block in BlockedClients(database).scan():
            try:
                block.checked()
            except InvalidError as error:
                progress(
                    f"warning: replace the block of the {block.subject} {block.value!r}, because {error}"
                )
