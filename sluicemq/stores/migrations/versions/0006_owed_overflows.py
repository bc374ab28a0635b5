"""Let a queue's trimmed messages stay owed (`sluicemq.contracts.overflow`), without duplicates among them.

Revision ID: 0006
"""

import sqlalchemy as sa
from alembic import op

revision = "0006"
down_revision = "0005"
branch_labels = None
depends_on = None


def upgrade() -> None:
    """Add three columns. Those of existing overflows are null, because a limit has made them."""
    for name in ("owed_from", "spared_below"):
        op.add_column("persisted_overflow", sa.Column(name, sa.BigInteger))
    op.add_column("persisted_position", sa.Column("duplicates", sa.Text, nullable=False, server_default=""))
