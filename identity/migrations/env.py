"""The Alembic environment: runs migrations in the caller's connection and transaction."""

from alembic import context

from identity.models import Model

context.configure(
    connection=context.config.attributes["connection"],
    target_metadata=Model.metadata,
    # A separate version table, since a session store may share the database.
    version_table="identity_version",
)
context.run_migrations()
