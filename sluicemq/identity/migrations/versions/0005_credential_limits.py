"""Disabled credentials, and the limits of credentials.

Revision ID: 0005
"""

import sqlalchemy as sa
from alembic import op

from sluicemq.stores.sql_types import TEXT

revision = "0005"
down_revision = "0004"
branch_labels = None
depends_on = None

_TABLE = "mqtt_credentials"
_TEXTS = ("disabled", "publish_rate")
_NUMBERS = ("max_connections", "max_subscriptions")


def upgrade() -> None:
    """Add nullable columns, so that rows from earlier releases and their backups are enabled and have no limits."""
    # MySQL commits each column, so an interrupted migration leaves some.
    present = {column["name"] for column in sa.inspect(op.get_bind()).get_columns(_TABLE)}
    for name in (*_TEXTS, *_NUMBERS):
        if name not in present:
            op.add_column(_TABLE, sa.Column(name, TEXT) if name in _TEXTS else sa.Column(name, sa.BigInteger))
