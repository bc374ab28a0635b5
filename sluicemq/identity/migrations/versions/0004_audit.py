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
    """Create an empty table. MySQL commits it before its index, so an interrupted migration may have left it."""
    op.create_table(
        "audit_entry",
        sa.Column("id", KEY, primary_key=True),
        sa.Column("at", sa.BigInteger, nullable=False),
        sa.Column("expires_at", sa.BigInteger, nullable=False),
        *(
            sa.Column(name, TEXT, nullable=False)
            for name in ("user_name", "source", "address", "action", "details")
        ),
        if_not_exists=True,
    )
    if not sa.inspect(op.get_bind()).has_index("audit_entry", "ix_audit_entry_expires_at"):
        op.create_index("ix_audit_entry_expires_at", "audit_entry", ["expires_at"])
