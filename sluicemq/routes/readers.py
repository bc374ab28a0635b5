"""The readers of `mqtt_routes` for past tables and for changes."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pyarrow as pa  # type: ignore[import-untyped]
from pyspark.sql.datasource import DataSourceReader, InputPartition
from pyspark.sql.pandas.types import to_arrow_schema
from pyspark.sql.types import StructType

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.positions import LogPosition
from sluicemq.kafka_io import Kafka
from sluicemq.routes.assumptions import Assumptions
from sluicemq.routes.kafka import RouteLog
from sluicemq.routes.log_stream import LogPart, LogStreamReader
from sluicemq.routes.past import PastPartition
from sluicemq.routes.views import batches_of, change_rows, subscription_rows


@dataclass
class PastReader(DataSourceReader):
    """Reads the table at a position that is resolved once, so every read has the same versions."""

    bootstrap: Kafka
    topics: KafkaTopics
    schema: StructType | None
    """The schema of the view `subscriptions`; None for routes."""
    as_of: LogPosition
    assumptions: Assumptions
    is_part_enough: bool

    def partitions(self) -> list[InputPartition]:
        """One input partition per Kafka partition, with its end offset."""
        log = RouteLog(self.bootstrap, self.topics.subscriptions)
        ends = self.as_of.resolve(log)
        # The table at the current end is complete, and compaction does not touch the newest records.
        return [
            LogPart(number, 0, end, self.is_part_enough or end >= log.bounds(number)[1])
            for number, end in ends.items()
        ]

    def read(self, partition: InputPartition) -> Iterator[pa.RecordBatch]:
        """The rows of one partition."""
        assert isinstance(partition, LogPart)  # noqa: S101 - narrows the type
        count = RouteLog(self.bootstrap, self.topics.subscriptions).partitions()
        number = partition.partition
        assumed = self.assumptions.of_partition(number, count)
        past = PastPartition(self.bootstrap, self.topics, number, partition.end, partition.is_proved, assumed)
        if self.schema is None:
            return past.routes()
        return batches_of(subscription_rows(past), to_arrow_schema(self.schema, timezone="UTC"))


@dataclass
class ChangesReader(DataSourceReader):
    """Reads the subscription log between two positions."""

    bootstrap: Kafka
    topics: KafkaTopics
    schema: StructType
    start: LogPosition
    end: LogPosition

    def partitions(self) -> list[InputPartition]:
        """One input partition per Kafka partition."""
        log = RouteLog(self.bootstrap, self.topics.subscriptions)
        starts = self.start.resolve(log)
        ends = self.end.resolve(log)
        return [LogPart(number, starts[number], ends[number]) for number in starts]

    def read(self, partition: InputPartition) -> Iterator[pa.RecordBatch]:
        """The rows of one partition."""
        return _changes(self.bootstrap, self.topics, self.schema, partition)


class ChangesStreamReader(LogStreamReader):
    """Streams the subscription log."""

    def __init__(self, bootstrap: Kafka, topics: KafkaTopics, schema: StructType, start: LogPosition) -> None:
        super().__init__(RouteLog(bootstrap, topics.subscriptions), start)
        self._bootstrap = bootstrap
        self._topics = topics
        self._schema = schema

    def read(self, partition: InputPartition) -> Iterator[pa.RecordBatch]:
        """The rows of one partition."""
        return _changes(self._bootstrap, self._topics, self._schema, partition)


def _changes(
    bootstrap: Kafka, topics: KafkaTopics, schema: StructType, part: Any
) -> Iterator[pa.RecordBatch]:
    rows = change_rows(RouteLog(bootstrap, topics.subscriptions), part.partition, part.start, part.end)
    return batches_of(rows, to_arrow_schema(schema, timezone="UTC"))
