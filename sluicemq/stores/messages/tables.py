"""The current schema of the message store; changes need a migration."""

from sqlalchemy import BigInteger, Column, Index, Integer, MetaData, SmallInteger, Table

from sluicemq.stores.log_positions import positions_table
from sluicemq.stores.sql_types import BYTES, TEXT

METADATA = MetaData()

POSITIONS = positions_table("message_position", METADATA)
TOPICS = Table(
    "message_topic",
    METADATA,
    Column("id", BigInteger().with_variant(Integer, "sqlite"), primary_key=True, autoincrement=True),
    Column("topic", TEXT, nullable=False, unique=True),  # on a server by its hash, for any length
    Column("last_offset", BigInteger, nullable=False),
)
"""The last offset of each MQTT topic. Rows outlive the messages, so offsets are never reused."""
MESSAGES = Table(
    "message",
    METADATA,
    Column("topic_id", BigInteger().with_variant(Integer, "sqlite"), primary_key=True, autoincrement=False),
    Column("topic_offset", BigInteger, primary_key=True, autoincrement=False),
    Column("at_ms", BigInteger, nullable=False),
    Column("kafka_partition", Integer, nullable=False),
    Column("kafka_offset", BigInteger, nullable=False),
    Column("qos", SmallInteger, nullable=False),
    Column("client_id", TEXT, nullable=False),
    Column("headers", TEXT, nullable=False),
    Column("payload", BYTES, nullable=False),
    Index("message_at", "at_ms"),
)
