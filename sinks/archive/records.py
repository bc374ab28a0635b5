"""Selects the records to archive. They keep Kafka's columns, so the router's plan can replay them."""

from collections.abc import Sequence

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - conventional alias

from sinks.topic_filters import matches_any
from sluicemq.columns.messages import decoded_headers
from sluicemq.columns.validity import is_utf8
from sluicemq.formats.archive import PLAIN_COLUMNS, RAW_COLUMNS
from sluicemq.formats.message_table import PROBE_KEY

_HOUR_SECONDS, _DAY_SECONDS = 3_600, 86_400


def archived_records(records: DataFrame, filters: Sequence[str] = ()) -> DataFrame:
    """Records of `tbmq.msg.all` → the archive's raw, plain and partition columns, without the broker's own records.

    With `filters`, only the messages that match one are kept. Otherwise all are, and so are records without a key.
    """
    is_message = ~F.startswith("key", F.lit(PROBE_KEY[0].encode())).eqNullSafe(True)
    if filters:
        is_message &= matches_any(F.col("key"), filters)
    # Use arithmetic, since date functions depend on the session time zone.
    seconds = F.unix_seconds("timestamp")
    hour = F.pmod(F.floor(seconds / _HOUR_SECONDS), F.lit(24))
    return records.where(is_message).select(
        *RAW_COLUMNS,
        *plain_columns(),
        F.date_from_unix_date(F.floor(seconds / _DAY_SECONDS).cast("int")).alias("date"),
        F.lpad(hour.cast("string"), 2, "0").alias("hour"),
    )


def plain_columns() -> list[Column]:
    """`PLAIN_COLUMNS`, from `key` and `headers`. Text that is not UTF-8 is null, because other engines reject it."""
    topic = F.col("key").cast("string")
    values = decoded_headers(F.col("headers")) | {"mqtt_topic": F.when(is_utf8(topic), topic)}
    return [values[name].alias(name) for name in PLAIN_COLUMNS]
