"""The mount point and the client id prefix of credentials.

Revision ID: 0006
"""

import sqlalchemy as sa
from alembic import op

from sluicemq.stores.sql_types import KEY, TEXT

revision = "0006"
down_revision = "0005"
branch_labels = None
depends_on = None

_TABLE = "mqtt_credentials"
_INDEX = "ix_mqtt_credentials_mount_point"


def upgrade() -> None:
    """Add nullable columns, so that rows from earlier releases and their backups have neither."""
    # MySQL commits each step, so an interrupted migration leaves some.
    inspector = sa.inspect(op.get_bind())
    present = {part["name"] for part in (*inspector.get_columns(_TABLE), *inspector.get_indexes(_TABLE))}
    if "mount_point" not in present:
        op.add_column(_TABLE, sa.Column("mount_point", KEY))
    if "client_id_prefix" not in present:
        op.add_column(_TABLE, sa.Column("client_id_prefix", TEXT))
    if _INDEX not in present:
        op.create_index(_INDEX, _TABLE, ["mount_point"])
