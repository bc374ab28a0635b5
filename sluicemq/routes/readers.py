"""The readers of `mqtt_routes` for past tables and for changes."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pyarrow as pa  # type: ignore[import-untyped]
from pyspark.sql.datasource import DataSourceReader, DataSourceStreamReader, InputPartition
from pyspark.sql.pandas.types import to_arrow_schema
from pyspark.sql.streaming.datasource import ReadLimit, SupportsTriggerAvailableNow
from pyspark.sql.types import StructType

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.positions import LogPosition
from sluicemq.kafka_io import Kafka
from sluicemq.routes.assumptions import Assumptions
from sluicemq.routes.kafka import RouteLog
from sluicemq.routes.past import PastPartition
from sluicemq.routes.views import batches_of, change_rows, subscription_rows


@dataclass
class LogPart(InputPartition):
    """A range of one Kafka partition."""

    partition: int
    start: int
    end: int
    is_proved: bool = False
    """Whether the table at `end` is known to be complete."""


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
        return _changes(RouteLog(self.bootstrap, self.topics.subscriptions), self.schema, partition)


class ChangesStreamReader(DataSourceStreamReader, SupportsTriggerAvailableNow):
    """Streams the subscription log. Spark's offsets map each partition, as text, to the next offset to read."""

    def __init__(self, bootstrap: Kafka, topics: KafkaTopics, schema: StructType, start: LogPosition) -> None:
        self._log = RouteLog(bootstrap, topics.subscriptions)
        self._schema = schema
        self._start = start
        self._goal: dict[str, int] | None = None

    def initialOffset(self) -> dict[str, int]:  # noqa: N802 - Spark's name.
        """Where a new query begins."""
        return _as_text(self._start.resolve(self._log))

    def latestOffset(self, start: dict[str, int], limit: ReadLimit) -> dict[str, int]:  # noqa: ARG002, N802
        """The current end offsets, or those at the start of an available-now query."""
        if self._goal is not None:
            return self._goal
        return self._ends(start)

    def prepareForTriggerAvailableNow(self) -> None:  # noqa: N802 - Spark's name.
        """Fix the end offsets."""
        self._goal = self._ends({})

    def partitions(self, start: dict[str, int], end: dict[str, int]) -> list[InputPartition]:
        """One input partition per Kafka partition with new records. An added partition is read from its start."""
        return [
            LogPart(int(number), start.get(number, 0), offset)
            for number, offset in end.items()
            if offset > start.get(number, 0)
        ]

    def read(self, partition: InputPartition) -> Iterator[pa.RecordBatch]:
        """The rows of one partition."""
        return _changes(self._log, self._schema, partition)

    def _ends(self, read_to: dict[str, int]) -> dict[str, int]:
        log = self._log
        return _as_text(
            {number: log.bounds(number, read_to.get(str(number), 0))[1] for number in range(log.partitions())}
        )


def _as_text(offsets: dict[int, int]) -> dict[str, int]:
    return {str(number): offset for number, offset in offsets.items()}


def _changes(log: RouteLog, schema: StructType, part: Any) -> Iterator[pa.RecordBatch]:
    rows = change_rows(log, part.partition, part.start, part.end)
    return batches_of(rows, to_arrow_schema(schema, timezone="UTC"))
