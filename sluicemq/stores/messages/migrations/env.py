"""The Alembic environment: runs migrations in the caller's connection and transaction."""

from alembic import context

from sluicemq.stores.messages.tables import METADATA

context.configure(
    connection=context.config.attributes["connection"],
    target_metadata=METADATA,
    # A separate version table, since several schemas may share the database.
    version_table="message_store_version",
)
context.run_migrations()
