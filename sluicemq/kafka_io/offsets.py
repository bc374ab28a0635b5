"""Offset and partition queries that follow leader changes, on the process's shared client."""

import math
import threading
from collections.abc import Callable, Collection, Iterable

from confluent_kafka import KafkaError, KafkaException, TopicPartition

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import START_SECONDS
from sluicemq.kafka_io.offset_query import OffsetQuery
from sluicemq.kafka_io.query_client import EARLIEST, LATEST, Partition
from sluicemq.kafka_io.shared_clients import shared_clients

__all__ = ["Offsets", "Partition", "first_ends", "from_end"]

Partitions = int | Iterable[int] | None
"""A partition count, the partition numbers, or None for all (which costs a metadata request)."""

_TICK = 0.1  # seconds between checks of a query that has no answer


class Offsets:
    """Methods block, and any thread may call them.

    Every query retries until its timeout, then raises `KafkaException`.
    """

    def __init__(
        self,
        kafka: Kafka,
        *,
        committed: bool = True,
        timeout: float | None = None,
        is_cancelled: Callable[[], bool] = lambda: False,
    ) -> None:
        """Prepare the queries.

        Args:
            kafka: The cluster.
            committed: Whether a partition ends at its last stable offset, before any open transaction. Otherwise it
                ends at the high watermark.
            timeout: Seconds for one query, including retries, on a quick Kafka. The default outlasts a failover.
            is_cancelled: Checked while a query for offsets waits; True ends it.
        """
        self._clients = shared_clients(kafka)
        self._committed = committed
        self._timeout = self._clients.round_trip.patience(0) if timeout is None else timeout
        self._is_cancelled = is_cancelled
        self._failing_since = math.inf

    def topics(self) -> dict[str, int]:
        """The partition count of every Kafka topic that this principal may describe."""
        found = self._clients.retry(lambda seconds: self._clients.topics(None, seconds), self._timeout)
        return {name: len(topic.partitions) for name, topic in found.items()}

    def partition_count(self, topic: str) -> int:
        """The number of partitions. A missing topic raises UNKNOWN_TOPIC_OR_PART without retries."""
        found = self._clients.retry(lambda seconds: self._clients.topics(topic, seconds), self._timeout)[
            topic
        ]
        if found.error is not None:
            raise KafkaException(found.error)
        return len(found.partitions)

    def starts(self, topic: str, partitions: Partitions = None) -> dict[int, int]:
        """By partition, the first offset that retention has not removed."""
        return self._of_topic(topic, partitions, EARLIEST)

    def ends(self, topic: str, partitions: Partitions = None) -> dict[int, int]:
        """By partition, the end offset (exclusive)."""
        return self._of_topic(topic, partitions, LATEST)

    def end(self, topic: str, partition: int = 0) -> int:
        """The end offset (exclusive) of one partition."""
        return self.ends(topic, [partition])[partition]

    def starts_of(self, partitions: Collection[Partition]) -> dict[Partition, int]:
        """The start offsets of partitions of any topics, in one request per broker."""
        return self._list(partitions, EARLIEST)

    def ends_of(self, partitions: Collection[Partition]) -> dict[Partition, int]:
        """The end offsets of partitions of any topics, in one request per broker."""
        return self._list(partitions, LATEST)

    def at_time(self, topic: str, at_ms: int, partitions: Partitions = None) -> dict[int, int]:
        """By partition, the first offset with a timestamp at or after `at_ms`; the end offset if there is none."""
        ends = self.ends(topic, partitions)  # first, so that a record appended in between is not skipped
        found = self._of_topic(topic, ends, max(at_ms, 0))
        return {partition: ends[partition] if offset < 0 else offset for partition, offset in found.items()}

    def _of_topic(self, topic: str, partitions: Partitions, timestamp: int) -> dict[int, int]:
        if partitions is None:
            partitions = self.partition_count(topic)
        numbers = range(partitions) if isinstance(partitions, int) else partitions
        found = self._list([(topic, number) for number in numbers], timestamp)
        return {number: offset for (_, number), offset in found.items()}

    def _list(self, partitions: Collection[Partition], timestamp: int) -> dict[Partition, int]:
        woken = threading.Event()
        query = OffsetQuery(self._clients, partitions, timestamp, committed=self._committed, wake=woken.set)
        while (found := query.advance()) is None:
            if query.is_denied:
                raise KafkaException(query.error)
            if woken.wait(_TICK):
                woken.clear()
                continue
            self._failing_since = min(self._failing_since, query.began_at)
            self._clients.failing_since(self._failing_since)
            if self._is_cancelled():
                raise KafkaException(KafkaError(KafkaError._INTR, "The query for offsets was cancelled"))
            if query.age > self._clients.round_trip.limit(self._timeout, 8):
                raise KafkaException(query.error)
        self._failing_since = math.inf
        return found


def first_ends(kafka: Kafka, topic: str, partitions: int, *, committed: bool = True) -> dict[int, int]:
    """End offsets for a starting component; waits for a new topic to get its leaders.

    Raises:
        KafkaNotReadyError: Kafka did not answer within 30 s.
    """
    try:
        return Offsets(kafka, committed=committed, timeout=START_SECONDS).ends(topic, partitions)
    except KafkaException as error:
        raise KafkaNotReadyError(
            f"Cannot get the end offsets of {topic} from Kafka at {kafka}: {error.args[0].str()}. "
            "Check that the topic exists and that each partition has a leader."
        ) from None


def from_end(kafka: Kafka, topic: str) -> TopicPartition:
    """The current end of a single-partition topic, as a reader's start. Raises as `first_ends` does."""
    return TopicPartition(topic, 0, first_ends(kafka, topic, 1)[0])
