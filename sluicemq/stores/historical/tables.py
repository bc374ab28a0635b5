"""The current schema of the statistics store; changes need a migration."""

from sqlalchemy import BigInteger, Column, Index, MetaData, Table, Text

from sluicemq.stores.log_positions import positions_table

METADATA = MetaData()

POSITIONS = positions_table("statistics_position", METADATA)
VALUES = Table(
    "statistics_value",
    METADATA,
    Column("node", Text, primary_key=True),
    Column("counter", Text, primary_key=True),
    Column("at_ms", BigInteger, primary_key=True, autoincrement=False),
    Column("value", BigInteger, nullable=False),
    Index("statistics_value_at", "at_ms"),
)
