"""The order and settings of authentication providers.

Revision ID: 0003
"""

import sqlalchemy as sa
from alembic import op

from sluicemq.stores.sql_types import KEY, TEXT

revision = "0003"
down_revision = "0002"
branch_labels = None
depends_on = None

_REVISIONS = sa.table(
    "identity_revision", sa.column("table_group", TEXT), sa.column("revision", sa.BigInteger)
)


def upgrade() -> None:
    """Create an empty table, so gateways keep using their local configuration."""
    op.create_table(
        "authentication_choice",
        sa.Column("part", KEY, primary_key=True),
        sa.Column("value", TEXT, nullable=False),
    )
    op.bulk_insert(_REVISIONS, [{"table_group": "authentication", "revision": 0}])
