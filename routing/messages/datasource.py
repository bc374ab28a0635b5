"""The Spark data source `mqtt_messages`.

spark.dataSource.register(MqttMessages)
spark.read.format("mqtt_messages").option("kafka", "127.0.0.1:9092").option("start", "2026-11-29T10:00Z").load()
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pyspark.sql.datasource import DataSource, DataSourceReader, InputPartition
from pyspark.sql.types import StructType

from contracts.kafka_topics import DEFAULT_PREFIX, KafkaTopics
from contracts.message_table import MESSAGES_TABLE_DDL
from kafkaio import Kafka
from routing.connection_options import load_connection
from routing.moments import EARLIEST, LATEST, Moment

if TYPE_CHECKING:
    import pyarrow as pa  # type: ignore[import-untyped]


class MqttMessages(DataSource):
    """All messages that were published in a range of `tbmq.msg.all`.

    Options:
        kafka: Bootstrap servers; by default those in `kafka_config`.
        kafka_config: A client.properties file on the driver; by default `SLUICEMQ_KAFKA_CONFIG`.
        check_access: `false` skips the check of credentials and ACLs.
        topic_prefix: The Kafka topic prefix; by default `tbmq`.
        start, end: Log positions (routing.moments); by default earliest and latest.
    """

    @classmethod
    def name(cls) -> str:
        """The name for `spark.read.format`."""
        return "mqtt_messages"

    def schema(self) -> str:
        """contracts.message_table."""
        return MESSAGES_TABLE_DDL

    def reader(self, schema: StructType) -> DataSourceReader:
        """A reader for the options given."""
        topic = KafkaTopics(self.options.get("topic_prefix", DEFAULT_PREFIX)).publishes
        return MqttMessagesReader(
            load_connection(self.options, self.name(), topic),
            topic,
            schema,
            Moment.parse(self.options.get("start", EARLIEST)),
            Moment.parse(self.options.get("end", LATEST)),
        )


@dataclass
class MessageRange(InputPartition):
    """A range of one partition of `tbmq.msg.all`."""

    partition: int
    start: int
    end: int


@dataclass
class MqttMessagesReader(DataSourceReader):
    """One reader for each partition of `tbmq.msg.all`."""

    bootstrap: Kafka
    topic: str
    schema: StructType
    start: Moment
    end: Moment

    def partitions(self) -> list[InputPartition]:
        """One input partition per Kafka partition."""
        from routing.routes.kafka import RouteLog

        log = RouteLog(self.bootstrap, self.topic)
        starts, ends = self.start.resolve(log), self.end.resolve(log)
        return [MessageRange(number, starts[number], ends[number]) for number in starts]

    def read(self, partition: InputPartition) -> Iterator[pa.RecordBatch]:
        """The rows of one partition."""
        from pyspark.sql.pandas.types import to_arrow_schema

        from routing.messages.rows import message_rows
        from routing.routes.kafka import RouteLog
        from routing.routes.views import batches_of

        assert isinstance(partition, MessageRange)  # noqa: S101 - narrows the type
        rows = message_rows(
            RouteLog(self.bootstrap, self.topic), partition.partition, partition.start, partition.end
        )
        return batches_of(rows, to_arrow_schema(self.schema, timezone="UTC"))
