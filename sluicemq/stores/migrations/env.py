"""The Alembic environment: runs migrations in the caller's connection and transaction."""

from alembic import context

from sluicemq.stores.tables import METADATA

context.configure(connection=context.config.attributes["connection"], target_metadata=METADATA)
context.run_migrations()
