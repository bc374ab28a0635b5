"""Whether credentials see all tenants, and the tenant that a block is limited to.

Revision ID: 0007
"""

import sqlalchemy as sa
from alembic import op

from sluicemq.stores.sql_types import KEY

revision = "0007"
down_revision = "0006"
branch_labels = None
depends_on = None

_COLUMNS = (("mqtt_credentials", "all_tenants", sa.Boolean()), ("blocked_client", "mount_point", KEY))


def upgrade() -> None:
    """Add nullable columns. Null is what a row has meant so far."""
    inspector = sa.inspect(op.get_bind())
    for table, name, kind in _COLUMNS:
        # MySQL commits each step, so an interrupted migration leaves some.
        if name not in {column["name"] for column in inspector.get_columns(table)}:
            op.add_column(table, sa.Column(name, kind))
