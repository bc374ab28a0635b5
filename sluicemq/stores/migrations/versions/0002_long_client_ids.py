"""Key clients with long ids by a shortened form (`sluicemq.stores.client_keys`).

Revision ID: 0002
"""

import sqlalchemy as sa
from alembic import op

from sluicemq.stores.client_keys import LONGEST_PLAIN_BYTES, client_key

revision = "0002"
down_revision = "0001"
branch_labels = None
depends_on = None


def upgrade() -> None:
    """Shorten the keys of existing rows."""
    connection = op.get_bind()
    for name in ("persisted_message", "persisted_received", "persisted_seen"):
        keeps_id = name == "persisted_seen"
        if keeps_id:  # Last, since it blocks readers until the migration commits.
            op.add_column(name, sa.Column("long_client_id", sa.Text))
        table = sa.table(name, sa.column("client_id"), sa.column("long_client_id"))
        may_be_long = (
            sa.func.length(table.c.client_id) > LONGEST_PLAIN_BYTES // 4
        )  # UTF-8: up to 4 bytes each
        for client_id in connection.scalars(sa.select(table.c.client_id).where(may_be_long).distinct()).all():
            if (key := client_key(client_id)) != client_id:
                values = {"client_id": key} | ({"long_client_id": client_id} if keeps_id else {})
                connection.execute(table.update().where(table.c.client_id == client_id).values(values))
