"""On PostgreSQL, keep topic names unique with a hash index: a B-tree rejects names of more than about 2,700 bytes.

Revision ID: 0002
"""

from alembic import op

revision = "0002"
down_revision = "0001"
branch_labels = None
depends_on = None


def upgrade() -> None:
    """Replace the constraint; no row changes."""
    if op.get_bind().dialect.name == "postgresql":
        op.drop_constraint("message_topic_topic_key", "message_topic")
        op.execute(
            "ALTER TABLE message_topic ADD CONSTRAINT message_topic_name EXCLUDE USING hash (topic WITH =)"
        )
