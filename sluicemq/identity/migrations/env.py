"""The Alembic environment: runs migrations in the caller's connection and transaction."""

from alembic import context

from sluicemq.identity.models import Model
from sluicemq.stores.schemas import IDENTITY

context.configure(
    connection=context.config.attributes["connection"],
    target_metadata=Model.metadata,
    version_table=IDENTITY.version_table,
)
context.run_migrations()
