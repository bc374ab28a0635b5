"""The Alembic environment: runs migrations in the caller's connection and transaction."""

from alembic import context

from sluicemq.stores.messages.tables import METADATA
from sluicemq.stores.schemas import MESSAGES

context.configure(
    connection=context.config.attributes["connection"],
    target_metadata=METADATA,
    version_table=MESSAGES.version_table,
)
context.run_migrations()
