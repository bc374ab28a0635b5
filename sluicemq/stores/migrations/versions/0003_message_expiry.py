"""Index messages by their expiry (`sluicemq.stores.expiry`).

Revision ID: 0003
"""

from typing import Any

import sqlalchemy as sa
from alembic import op

from sluicemq.stores.expiry import stored_expires_at_ms

revision = "0003"
down_revision = "0002"
branch_labels = None
depends_on = None

_TABLE, _INDEX = "persisted_message", "persisted_message_expires_at"
_PAGE = 1_000  # rows in memory


def upgrade() -> None:
    """Add the column, and fill it for the existing rows."""
    op.add_column(_TABLE, sa.Column("expires_at_ms", sa.BigInteger))
    key: list[sa.ColumnClause[Any]] = [
        sa.column("kafka_partition", sa.Integer),
        sa.column("client_id", sa.Text),
        sa.column("log_offset", sa.BigInteger),
    ]
    table = sa.table(_TABLE, *key, sa.column("headers", sa.Text), sa.column("expires_at_ms", sa.BigInteger))
    page = (
        sa.select(*key, table.c.headers)
        .where(table.c.headers.contains("message-expiry"))
        .order_by(*key)
        .limit(_PAGE)
    )
    fill = table.update().where(
        *(column == sa.bindparam(name) for column, name in zip(key, "pco", strict=True))
    )
    connection = op.get_bind()
    rows = connection.execute(page).all()
    while rows:
        values = [
            {"p": row[0], "c": row[1], "o": row[2], "expires_at_ms": stored_expires_at_ms(row.headers)}
            for row in rows
        ]
        connection.execute(fill, values)
        rows = connection.execute(page.where(sa.tuple_(*key) > tuple(rows[-1][:3]))).all()
    expires = sa.text("expires_at_ms IS NOT NULL")
    columns = ["kafka_partition", "client_id", "expires_at_ms", "log_offset"]
    op.create_index(_INDEX, _TABLE, columns, sqlite_where=expires, postgresql_where=expires)
