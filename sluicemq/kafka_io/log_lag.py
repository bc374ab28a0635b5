"""A reader's lag, measured by record timestamps.

Offsets alone are not enough: transaction markers can keep a partition's end ahead of its last record indefinitely.
"""

from collections.abc import Mapping

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader

_TIMEOUT_SECONDS = 4.0


class LogLag:
    """Lag queries for one topic. Methods block."""

    def __init__(self, kafka: Kafka, topic: str) -> None:
        self.topic = topic
        self._offsets = Offsets(kafka, timeout=_TIMEOUT_SECONDS)
        self._ranges = RangeReader(kafka, timeout=_TIMEOUT_SECONDS)

    def partitions(self) -> int:
        """The topic's partition count.

        Raises:
            KafkaException: Kafka does not answer, or has no such topic.
        """
        return self._offsets.partition_count(self.topic)

    def ends(self, partitions: int) -> dict[int, int]:
        """The end offset of each partition.

        Raises:
            KafkaException: Kafka does not answer.
        """
        return self._offsets.ends(self.topic, partitions)

    def oldest_missing(self, positions: Mapping[int, int | None], before_ms: int) -> int | None:
        """The timestamp (ms since 1970) of the oldest unread record.

        Args:
            positions: By partition, the next offset; None if nothing has been read.
            before_ms: Only older records count.

        Returns:
            None if there is no such record.

        Raises:
            KafkaException: Kafka does not answer.
        """
        bounds = self._offsets.at_time(self.topic, before_ms, positions)
        unread = (
            self._ranges.first(self.topic, partition, at or 0, bounds[partition])
            for partition, at in positions.items()
        )
        times = (record.timestamp()[1] for record in unread if record is not None)
        return min((at_ms for at_ms in times if at_ms < before_ms), default=None)
