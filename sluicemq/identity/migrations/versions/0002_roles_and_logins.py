"""User roles, console logins and API tokens.

Revision ID: 0002
"""

import sqlalchemy as sa
from alembic import op

from sluicemq.stores.sql_types import KEY, TEXT

revision = "0002"
down_revision = "0001"
branch_labels = None
depends_on = None


def upgrade() -> None:
    """Existing users become administrators, so they keep full access."""
    op.add_column("admin_user", sa.Column("role", KEY, nullable=False, server_default="administrator"))
    op.create_table(
        "admin_login",
        sa.Column("token_key", KEY, primary_key=True),
        sa.Column("user_id", sa.BigInteger, nullable=False),
        sa.Column("name", TEXT, nullable=True),
        sa.Column("created_at", sa.BigInteger, nullable=False),
        sa.Column("expires_at", sa.BigInteger, nullable=False),
    )
    op.create_index("ix_admin_login_user_id", "admin_login", ["user_id"])
