"""The audit trail.

Revision ID: 0004
"""

import sqlalchemy as sa
from alembic import op

from sluicemq.stores.sql_types import KEY, TEXT

revision = "0004"
down_revision = "0003"
branch_labels = None
depends_on = None


def upgrade() -> None:
    """Create an empty table."""
    op.create_table(
        "audit_entry",
        sa.Column("id", KEY, primary_key=True),
        sa.Column("at", sa.BigInteger, nullable=False),
        sa.Column("expires_at", sa.BigInteger, nullable=False, index=True),
        *(
            sa.Column(name, TEXT, nullable=False)
            for name in ("user_name", "source", "address", "action", "details")
        ),
    )


def downgrade() -> None:
    """Drop the trail."""
    op.drop_table("audit_entry")
