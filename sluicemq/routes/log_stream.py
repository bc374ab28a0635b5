"""The offsets of a Python data source that streams one Kafka topic."""

from abc import ABC
from dataclasses import dataclass

from pyspark.sql.datasource import DataSourceStreamReader, InputPartition
from pyspark.sql.streaming.datasource import ReadLimit, SupportsTriggerAvailableNow

from sluicemq.formats.positions import LogPosition
from sluicemq.routes.kafka import RouteLog


@dataclass
class LogPart(InputPartition):
    """A range of one Kafka partition."""

    partition: int
    start: int
    end: int
    is_proved: bool = False
    """For the subscription log: whether the table at `end` is known to be complete."""


class LogStreamReader(DataSourceStreamReader, SupportsTriggerAvailableNow, ABC):
    """Subclasses `read` a `LogPart`. Spark's offsets map each partition, as text, to the next offset to read."""

    def __init__(self, log: RouteLog, start: LogPosition) -> None:
        self._log = log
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

    def _ends(self, read_to: dict[str, int]) -> dict[str, int]:
        log = self._log
        return _as_text(
            {number: log.bounds(number, read_to.get(str(number), 0))[1] for number in range(log.partitions())}
        )


def _as_text(offsets: dict[int, int]) -> dict[str, int]:
    return {str(number): offset for number, offset in offsets.items()}
