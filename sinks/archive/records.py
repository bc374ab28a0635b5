"""Selects the records to archive. They keep Kafka's columns, so the router's plan can replay them."""

from __future__ import annotations

from pyspark.sql import DataFrame
from pyspark.sql import functions as F  # noqa: N812 - conventional alias

from contracts.probe_record import PROBE_KEY

RAW_COLUMNS = ("topic", "partition", "offset", "timestamp", "timestampType", "key", "value", "headers")
"""As Spark's Kafka source names them."""
PARTITION_COLUMNS = ("date", "hour")
"""Derived from the record's timestamp, in UTC."""

_HOUR_SECONDS, _DAY_SECONDS = 3_600, 86_400


def archived_records(records: DataFrame) -> DataFrame:
    """Records of `tbmq.msg.all` → `RAW_COLUMNS` and `PARTITION_COLUMNS`, without the router's probes and markers.

    Records without a key are kept, although they are not MQTT messages.
    """
    is_message = ~F.col("key").eqNullSafe(F.lit(PROBE_KEY.encode()))
    # Use arithmetic, since date functions depend on the session time zone.
    seconds = F.unix_seconds("timestamp")
    hour = F.pmod(F.floor(seconds / _HOUR_SECONDS), F.lit(24))
    return records.where(is_message).select(
        *RAW_COLUMNS,
        F.date_from_unix_date(F.floor(seconds / _DAY_SECONDS).cast("int")).alias("date"),
        F.lpad(hour.cast("string"), 2, "0").alias("hour"),
    )
