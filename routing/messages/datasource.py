"""The Spark data source `mqtt_messages`.

spark.dataSource.register(MqttMessages)
spark.read.format("mqtt_messages").option("kafka", "127.0.0.1:9092").option("start", "2026-11-29T10:00Z").load()
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

import pyarrow as pa  # type: ignore[import-untyped]
from pyspark.sql.datasource import (
    DataSource,
    DataSourceReader,
    DataSourceStreamReader,
    DataSourceStreamWriter,
    DataSourceWriter,
    InputPartition,
)
from pyspark.sql.pandas.types import to_arrow_schema
from pyspark.sql.types import BinaryType, NullType, StringType, StructType

from routing.messages.inbox import check_inbox
from routing.messages.rows import message_rows
from routing.messages.writer import BatchInboxWriter, StreamInboxWriter
from sluicemq.columns.filters import NamedFilter
from sluicemq.columns.published import published_columns
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.message_table import MESSAGES_TABLE_DDL
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.formats.positions import EARLIEST, LATEST, LogPosition
from sluicemq.formats.topics import matches
from sluicemq.kafka_io import Kafka
from sluicemq.routes.connection_options import check_options, load_connection
from sluicemq.routes.kafka import RouteLog
from sluicemq.routes.log_stream import LogPart, LogStreamReader
from sluicemq.routes.views import batches_of

if TYPE_CHECKING:
    import pyarrow as pa

_READ_OPTIONS = ("topic", "start", "end")


class MessagesStreamReader(LogStreamReader):
    """Streams `tbmq.msg.all`."""

    def __init__(self, log: RouteLog, start: LogPosition, schema: StructType, filter: str | None) -> None:
        super().__init__(log, start)
        self._schema = schema
        self._filter = filter

    def read(self, partition: InputPartition) -> Iterator[pa.RecordBatch]:
        """The rows of one partition."""
        assert isinstance(partition, LogPart)  # noqa: S101 - narrows the type
        return message_batches(self._log, partition, self._schema, self._filter)


def message_batches(
    log: RouteLog, part: LogPart, schema: StructType, filter: str | None
) -> Iterator[pa.RecordBatch]:
    """The messages in a range that match a filter; all of them for None."""
    rows = message_rows(log, part.partition, part.start, part.end)
    if filter is not None:
        rows = (row for row in rows if matches(filter, row["topic"]))
    return batches_of(rows, to_arrow_schema(schema, timezone="UTC"))


class MqttMessages(DataSource):
    """Reads published messages, as a batch or a stream, and publishes rows.

    Options:
        kafka: Bootstrap servers; by default those in `kafka_config`.
        kafka_config: A client.properties file on the driver; by default `SLUICEMQ_KAFKA_CONFIG`.
        check_access: `false` skips a reader's check of credentials and ACLs.
        topic_prefix: The Kafka topic prefix; by default `tbmq`.
        topic: Read only messages that match this MQTT filter; by default all, including `$SYS`.
        start, end: Log positions (sluicemq.formats.positions); by default earliest and latest. A stream starts at
            latest.
        qos, retain: For written rows without their own; by default 0 and false.
    """

    @classmethod
    def name(cls) -> str:
        """The name for `spark.read.format`."""
        return "mqtt_messages"

    def schema(self) -> str:
        """sluicemq.formats.message_table."""
        check_options(self.options, self.name(), _READ_OPTIONS)
        self._filter()
        return MESSAGES_TABLE_DDL

    def reader(self, schema: StructType) -> DataSourceReader:
        """A reader for the options given."""
        check_options(self.options, self.name(), _READ_OPTIONS)
        topic = self._topics.publishes
        return MqttMessagesReader(
            load_connection(self.options, self.name(), topic),
            topic,
            schema,
            LogPosition.parse(self.options.get("start", EARLIEST)),
            LogPosition.parse(self.options.get("end", LATEST)),
            self._filter(),
        )

    def streamReader(self, schema: StructType) -> DataSourceStreamReader:  # noqa: N802 - Spark's name.
        """A stream for the options given."""
        check_options(self.options, f"a stream of {self.name()}", ("topic", "start"))
        topic = self._topics.publishes
        log = RouteLog(load_connection(self.options, self.name(), topic), topic)
        return MessagesStreamReader(
            log, LogPosition.parse(self.options.get("start", LATEST)), schema, self._filter()
        )

    def writer(self, schema: StructType, overwrite: bool) -> DataSourceWriter:
        """A writer for the options given."""
        if overwrite:
            raise ValueError('published messages cannot be overwritten: use .mode("append")')
        return BatchInboxWriter(*self._writer_arguments(schema))

    def streamWriter(self, schema: StructType, overwrite: bool) -> DataSourceStreamWriter:  # noqa: ARG002, N802
        """The same for a stream. In complete mode, each batch publishes all rows."""
        return StreamInboxWriter(*self._writer_arguments(schema))

    @property
    def _topics(self) -> KafkaTopics:
        return KafkaTopics(self.options.get("topic_prefix", DEFAULT_PREFIX))

    def _filter(self) -> str | None:
        if (text := self.options.get("topic")) is None:
            return None
        parsed = NamedFilter.parse(text)
        if parsed.names:
            raise ValueError(f"filter {text!r}: named wildcards need sluicemq.spark.read")
        return parsed.filter

    def _writer_arguments(self, schema: StructType) -> tuple[Kafka, str, dict[str, str], int, int, bool]:
        check_options(self.options, f"a writer of {self.name()}", ("qos", "retain"))
        fields = published_columns(schema)
        if not isinstance(fields["payload"].dataType, StringType | BinaryType | NullType):
            raise ValueError(
                "the column payload must be binary or a string: use to_json, or sluicemq.spark.write"
            )
        qos = self.options.get("qos", "0")
        retain = self.options.get("retain", "false").lower()
        if qos not in ("0", "1", "2") or retain not in ("true", "false"):
            raise ValueError(
                f"the options qos and retain are {qos!r} and {retain!r}: use 0, 1 or 2, and true or false"
            )
        kafka = load_connection({**self.options, "check_access": "false"}, self.name(), self._topics.inbox)
        columns = {name: field.name for name, field in fields.items()}
        return (
            kafka,
            self._topics.inbox,
            columns,
            check_inbox(kafka, self._topics),
            int(qos),
            retain == "true",
        )


@dataclass
class MqttMessagesReader(DataSourceReader):
    """One reader for each partition of `tbmq.msg.all`."""

    bootstrap: Kafka
    topic: str
    schema: StructType
    start: LogPosition
    end: LogPosition
    filter: str | None = None

    def partitions(self) -> list[InputPartition]:
        """One input partition per Kafka partition."""
        log = RouteLog(self.bootstrap, self.topic)
        starts = self.start.resolve(log)
        ends = self.end.resolve(log)
        return [LogPart(number, starts[number], ends[number]) for number in starts]

    def read(self, partition: InputPartition) -> Iterator[pa.RecordBatch]:
        """The rows of one partition."""
        assert isinstance(partition, LogPart)  # noqa: S101 - narrows the type
        return message_batches(RouteLog(self.bootstrap, self.topic), partition, self.schema, self.filter)
