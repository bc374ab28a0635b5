"""Let messages share their payloads and headers (`sluicemq.stores.bodies`).

Revision ID: 0005
"""

import sqlalchemy as sa
from alembic import op

revision = "0005"
down_revision = "0004"
branch_labels = None
depends_on = None

_BODIES, _MESSAGES = "persisted_body", "persisted_message"
_DIGESTS = ("headers_digest", "value_digest")


def upgrade() -> None:
    """Add a table and columns."""
    op.create_table(
        _BODIES,
        sa.Column("kafka_partition", sa.Integer, primary_key=True, autoincrement=False),
        sa.Column("digest", sa.Text, primary_key=True),
        sa.Column("content", sa.LargeBinary, nullable=False),
    )
    for name in _DIGESTS:
        op.add_column(_MESSAGES, sa.Column(name, sa.Text))
        is_set = sa.text(f"{name} IS NOT NULL")
        op.create_index(
            f"{_MESSAGES}_{name}",
            _MESSAGES,
            [name, "kafka_partition"],
            sqlite_where=is_set,
            postgresql_where=is_set,
        )
    op.add_column(_MESSAGES, sa.Column("body_bytes", sa.Integer))
