"""Let a queue's trimmed messages stay owed (`sluicemq.contracts.overflow`).

Revision ID: 0006
"""

import sqlalchemy as sa
from alembic import op

revision = "0006"
down_revision = "0005"
branch_labels = None
depends_on = None


def upgrade() -> None:
    """Add two columns. They are null in existing overflows, which a limit has made."""
    for name in ("owed_from", "spared_below"):
        op.add_column("persisted_overflow", sa.Column(name, sa.BigInteger))
