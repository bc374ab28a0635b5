"""The Alembic environment: runs migrations in the caller's connection and transaction."""

from alembic import context

from sluicemq.stores.historical.tables import METADATA
from sluicemq.stores.schemas import STATISTICS

context.configure(
    connection=context.config.attributes["connection"],
    target_metadata=METADATA,
    version_table=STATISTICS.version_table,
)
context.run_migrations()
