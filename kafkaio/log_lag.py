"""A reader's lag, measured by record timestamps.

Offsets alone are not enough: transaction markers can keep a partition's end ahead of its last record indefinitely.
"""

from __future__ import annotations

from collections.abc import Mapping

from kafkaio.connection import Kafka
from kafkaio.offsets import Offsets
from kafkaio.ranges import RangeReader

_SECONDS_TO_ANSWER = 4.0
_ONE_RECORD = {"fetch.message.max.bytes": 65_536, "queued.max.messages.kbytes": 256}


class LogLag:
    """Asks Kafka about one topic; its methods block, and are for one thread at a time."""

    def __init__(self, kafka: Kafka, topic: str) -> None:
        """Nothing is asked yet; `kafka` is the bootstrap servers."""
        self.topic = topic
        self._offsets = Offsets(kafka, timeout=_SECONDS_TO_ANSWER)
        self._ranges = RangeReader(kafka, timeout=_SECONDS_TO_ANSWER, overrides=_ONE_RECORD)

    def close(self) -> None:
        """Let go of the connection."""
        self._offsets.close()
        self._ranges.close()

    def partitions(self) -> int:
        """How many there are.

        Raises:
            KafkaException: Kafka does not answer, or has no such topic.
        """
        return self._offsets.partition_count(self.topic)

    def ends(self, partitions: int) -> dict[int, int]:
        """By partition, where the next record will stand.

        Raises:
            KafkaException: Kafka does not answer.
        """
        return self._offsets.ends(self.topic, partitions)

    def oldest_missing(self, positions: Mapping[int, int | None], before_ms: int) -> int | None:
        """The time, ms since 1970, of the oldest record from before a time that is not behind somebody's positions.

        Args:
            positions: By partition, the next offset; None: nothing is done.
            before_ms: What is newer than this does not count.

        Returns:
            None where there is none.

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
