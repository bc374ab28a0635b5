"""Converts the QoS 1 and 2 records of `tbmq.msg.all` to rows of the message store."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import override

import pyarrow as pa  # type: ignore[import-untyped]
from pyspark.sql import DataFrame
from pyspark.sql import functions as F  # noqa: N812 - conventional alias

from sinks.appending import RowFormat
from sinks.partition_rows import header_lists
from sinks.topic_filters import matches_any
from sluicemq.contracts import publish_record
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError, TopicError
from sluicemq.formats.system_topics import SYSTEM_TOPIC_PATTERN
from sluicemq.formats.topics import validate_topic
from sluicemq.stores.messages import ArrivedMessage, MessageStore

_CONFIRMED = (b"1", b"2")


def message_columns(records: DataFrame, filters: Sequence[str] = ()) -> DataFrame:
    """Records → partition, offset, at_ms, is_wanted, key, value, headers.

    A wanted message matches one of the MQTT `filters`, or without any, is not under `$SYS`.

    Unwanted rows are kept so that the position advances, but with null content to avoid copying it. Probes, whose
    key is not a valid topic, are unwanted at any QoS.
    """
    is_confirmed = F.exists(
        "headers", lambda header: (header["key"] == h.QOS) & header["value"].isin(*_CONFIRMED)
    )
    is_of_the_broker = F.col("key").cast("string").rlike(SYSTEM_TOPIC_PATTERN)
    is_selected = matches_any(F.col("key"), filters) if filters else ~is_of_the_broker
    is_wanted = F.coalesce(is_confirmed & is_selected & ~F.startswith("key", F.lit(b"\0")), F.lit(False))
    wanted = [F.when(is_wanted, F.col(name)).alias(name) for name in ("key", "value", "headers")]
    at_ms = F.unix_millis("timestamp").alias("at_ms")
    return records.select("partition", "offset", at_ms, is_wanted.alias("is_wanted"), *wanted)


@dataclass(frozen=True)
class MessageFormat(RowFormat):
    """Writes messages to the message store."""

    url: str
    """The database URL; may contain a password."""

    @override
    def open(self) -> MessageStore:
        return MessageStore(self.url)

    @override
    def read(self, rows: pa.RecordBatch) -> Iterator[tuple[int, ArrivedMessage | None]]:
        rows = rows.filter(rows.column("is_wanted"))
        columns = [rows.column(name).to_pylist() for name in ("offset", "at_ms", "key", "value")]
        for offset, at_ms, key, value, headers in zip(*columns, header_lists(rows), strict=True):
            try:
                record = publish_record.decode(key, value, headers)
                validate_topic(record.topic)
            except RecordError, TopicError:
                yield offset, None
                continue
            yield (
                offset,
                ArrivedMessage(
                    offset,
                    at_ms,
                    record.topic,
                    record.client_id.replace("\0", ""),
                    record.qos,
                    headers,
                    record.payload,
                ),
            )

    @override
    def size(self, row: ArrivedMessage) -> int:
        return (
            len(row.topic)
            + len(row.payload)
            + sum(len(name) + len(value or b"") for name, value in row.headers)
        )
