"""The current SQL schema of the session store (docs/development/persistence-format.md); changes need a migration."""

from sqlalchemy import BigInteger, Column, Index, Integer, LargeBinary, MetaData, Table, Text, text

from sluicemq.stores.client_keys import ClientKey

METADATA = MetaData()

POSITIONS = Table(
    "persisted_position",
    METADATA,
    Column("kafka_partition", Integer, primary_key=True, autoincrement=False),
    Column("next_offset", BigInteger, nullable=False),
    Column("marks", Text, nullable=False),
    Column("dropped", BigInteger, nullable=False),
    Column("duplicates", Text, nullable=False, server_default=""),
)
SEEN = Table(
    "persisted_seen",
    METADATA,
    Column("kafka_partition", Integer, primary_key=True, autoincrement=False),
    Column("client_id", ClientKey, primary_key=True),
    Column("filters", Text, nullable=False),
    Column("long_client_id", Text),  # the whole id, where the key is shortened
)
MESSAGES = Table(
    "persisted_message",
    METADATA,
    Column("kafka_partition", Integer, primary_key=True, autoincrement=False),
    Column("client_id", ClientKey, primary_key=True),
    Column("log_offset", BigInteger, primary_key=True, autoincrement=False),
    Column("stored_at_ms", BigInteger, nullable=False),
    Column("headers", Text, nullable=False),
    Column("value", LargeBinary, nullable=False),
    Column("expires_at_ms", BigInteger),
    Column("headers_digest", Text),
    Column("value_digest", Text),
    Column("body_bytes", Integer),
    *(
        Index(
            f"persisted_message_{name}",
            name,
            "kafka_partition",
            sqlite_where=text(f"{name} IS NOT NULL"),
            postgresql_where=text(f"{name} IS NOT NULL"),
        )
        for name in ("headers_digest", "value_digest")
    ),
    Index("persisted_message_stored_at", "stored_at_ms"),
    Index(
        "persisted_message_expires_at",
        "kafka_partition",
        "client_id",
        "expires_at_ms",
        "log_offset",
        sqlite_where=text("expires_at_ms IS NOT NULL"),
        postgresql_where=text("expires_at_ms IS NOT NULL"),
    ),
)
BODIES = Table(
    "persisted_body",
    METADATA,
    Column("kafka_partition", Integer, primary_key=True, autoincrement=False),
    Column("digest", Text, primary_key=True),
    Column("content", LargeBinary, nullable=False),
)
RECEIVED = Table(
    "persisted_received",
    METADATA,
    Column("kafka_partition", Integer, primary_key=True, autoincrement=False),
    Column("client_id", ClientKey, primary_key=True),
    Column("log_offset", BigInteger, primary_key=True, autoincrement=False),
)
OVERFLOWS = Table(
    "persisted_overflow",
    METADATA,
    Column("kafka_partition", Integer, primary_key=True, autoincrement=False),
    Column("client_id", ClientKey, primary_key=True),
    Column("long_client_id", Text),
    Column("first_offset", BigInteger, nullable=False),
    Column("last_offset", BigInteger, nullable=False),
    Column("total", BigInteger, nullable=False),
    Column("unsettled", BigInteger, nullable=False),
    Column("shared_from", BigInteger),
    Column("owed_from", BigInteger),
    Column("spared_below", BigInteger),
)
