"""The Alembic environment: runs migrations in the caller's connection and transaction."""

from alembic import context

from sluicemq.identity.engine import VERSION_TABLE
from sluicemq.identity.models import Model

context.configure(
    connection=context.config.attributes["connection"],
    target_metadata=Model.metadata,
    version_table=VERSION_TABLE,
)
context.run_migrations()
