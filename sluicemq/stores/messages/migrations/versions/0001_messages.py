"""Messages by topic and offset, and the position of each `tbmq.msg.all` partition.

Revision ID: 0001
"""

import sqlalchemy as sa
from alembic import op

from sluicemq.stores.sql_types import BYTES, TEXT

revision = "0001"
down_revision = None
branch_labels = None
depends_on = None


def _long() -> sa.types.TypeEngine[int]:
    return sa.BigInteger().with_variant(sa.Integer, "sqlite")


def _mysql_topic_indexes() -> list[sa.schema.SchemaItem]:
    """An index entry holds 3,072 bytes, so a hash keeps topics unique and a prefix finds them."""
    return [
        sa.Column(
            "topic_hash", sa.BINARY(32), sa.Computed("UNHEX(SHA2(topic, 256))", persisted=True), unique=True
        ),
        sa.Index("message_topic_prefix", "topic", mysql_length=255),
    ]


def upgrade() -> None:
    """Create the tables."""
    is_mysql = op.get_bind().dialect.name == "mysql"
    op.create_table(
        "message_position",
        sa.Column("kafka_partition", sa.Integer, primary_key=True, autoincrement=False),
        sa.Column("next_offset", sa.BigInteger, nullable=False),
    )
    op.create_table(
        "message_topic",
        sa.Column("id", _long(), primary_key=True, autoincrement=True),
        sa.Column("topic", TEXT, nullable=False, unique=not is_mysql),
        sa.Column("last_offset", sa.BigInteger, nullable=False),
        *(_mysql_topic_indexes() if is_mysql else ()),
    )
    op.create_table(
        "message",
        sa.Column("topic_id", _long(), primary_key=True, autoincrement=False),
        sa.Column("topic_offset", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("at_ms", sa.BigInteger, nullable=False),
        sa.Column("kafka_partition", sa.Integer, nullable=False),
        sa.Column("kafka_offset", sa.BigInteger, nullable=False),
        sa.Column("qos", sa.SmallInteger, nullable=False),
        sa.Column("client_id", TEXT, nullable=False),
        sa.Column("headers", TEXT, nullable=False),
        sa.Column("payload", BYTES, nullable=False),
    )
    op.create_index("message_at", "message", ["at_ms"])
