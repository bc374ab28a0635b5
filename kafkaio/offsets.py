"""Offset and partition queries that follow leader changes."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Collection, Iterable
from typing import Self, TypeVar

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from kafkaio.clients import START_TIMEOUT, new_consumer
from kafkaio.connection import Kafka
from kafkaio.errors import KafkaNotReadyError

Partition = tuple[str, int]
"""A Kafka topic and a partition number."""
Partitions = int | Iterable[int] | None
"""A partition count, the partition numbers, or None for all (which costs a metadata request)."""

_Result = TypeVar("_Result")

_LATEST, _EARLIEST = -1, -2  # the reserved timestamps of a ListOffsets request
_ATTEMPT = 1.0  # seconds; a request to a frozen leader is never redirected, so it must time out early
_SLOW_ATTEMPT = 5.0  # seconds, once short attempts have kept failing: the link may just be slow
_BACKOFF = 0.1  # seconds between attempts
_FAILURES_PER_CLIENT = 20  # outlasts an election if attempts time out; 2 s if they are rejected at once
_DENIED = (KafkaError.TOPIC_AUTHORIZATION_FAILED, KafkaError._AUTHENTICATION)


class Offsets:
    """A long-lived client for offset queries. Methods block, and any thread may call them.

    Every query retries until its timeout, then raises `KafkaException`. The client stays usable afterwards.
    """

    def __init__(
        self,
        kafka: Kafka,
        *,
        committed: bool = True,
        timeout: float = 10.0,
        is_cancelled: Callable[[], bool] = lambda: False,
    ) -> None:
        """Prepare the client; the first query connects.

        Args:
            kafka: The cluster.
            committed: Whether a partition ends at its last stable offset, before any open transaction. Otherwise it
                ends at the high watermark.
            timeout: Seconds for one query, including retries.
            is_cancelled: Checked between attempts; True stops the retries.
        """
        self._kafka = kafka
        self._isolation = "read_committed" if committed else "read_uncommitted"
        self._timeout = timeout
        self._is_cancelled = is_cancelled
        self._lock = threading.RLock()
        self._consumer: Consumer | None = None
        self._failures = 0
        self._attempt_seconds = _ATTEMPT

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Disconnect. A later query reconnects."""
        with self._lock:
            if self._consumer is not None:
                self._consumer.close()
            self._consumer, self._failures = None, 0

    def topics(self) -> dict[str, int]:
        """The partition count of every Kafka topic that this principal may describe."""
        found = self._retry(lambda consumer, seconds: consumer.list_topics(timeout=seconds))
        return {name: len(topic.partitions) for name, topic in found.topics.items()}

    def partition_count(self, topic: str) -> int:
        """The number of partitions. A missing topic raises UNKNOWN_TOPIC_OR_PART without retries."""
        found = self._retry(lambda consumer, seconds: consumer.list_topics(topic, seconds)).topics[topic]
        if found.error is not None:
            raise KafkaException(found.error)
        return len(found.partitions)

    def starts(self, topic: str, partitions: Partitions = None) -> dict[int, int]:
        """By partition, the first offset that retention has not removed."""
        return self._of_topic(topic, partitions, _EARLIEST)

    def ends(self, topic: str, partitions: Partitions = None) -> dict[int, int]:
        """By partition, the end offset (exclusive)."""
        return self._of_topic(topic, partitions, _LATEST)

    def end(self, topic: str, partition: int = 0) -> int:
        """The end offset (exclusive) of one partition."""
        return self.ends(topic, [partition])[partition]

    def ends_of(self, partitions: Collection[Partition]) -> dict[Partition, int]:
        """The end offsets of partitions of any topics, in one request per broker."""
        return self._list(partitions, _LATEST)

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
        def query(consumer: Consumer, seconds: float) -> dict[Partition, int]:
            if self._failures:
                _refresh_leaders(consumer, {topic for topic, _ in partitions}, seconds)
            wanted = [TopicPartition(topic, number, timestamp) for topic, number in partitions]
            offsets = {}
            for found in consumer.offsets_for_times(wanted, timeout=seconds):
                if found.error is not None:
                    raise KafkaException(found.error)
                if found.offset < 0 and timestamp < 0:  # the request came back unanswered
                    raise KafkaException(KafkaError(KafkaError.OFFSET_NOT_AVAILABLE))
                offsets[found.topic, found.partition] = found.offset
            return offsets

        return self._retry(query) if partitions else {}

    def _retry(self, query: Callable[[Consumer, float], _Result]) -> _Result:
        deadline = time.monotonic() + self._timeout
        while True:
            try:
                with self._lock:
                    return self._attempt(query)
            except KafkaException as error:
                if error.args[0].code() in _DENIED or time.monotonic() >= deadline or self._is_cancelled():
                    raise
            time.sleep(_BACKOFF)

    def _attempt(self, query: Callable[[Consumer, float], _Result]) -> _Result:
        if self._consumer is None:
            self._consumer = new_consumer(self._kafka, {"isolation.level": self._isolation})
        began_at = time.monotonic()
        try:
            result = query(self._consumer, min(self._attempt_seconds, self._timeout))
        except KafkaException:
            self._failures += 1
            self._attempt_seconds = _ATTEMPT
            if self._failures >= _FAILURES_PER_CLIENT:
                # librdkafka ignores metadata with a lower leader epoch than it has seen, as after a restore.
                self.close()
                self._attempt_seconds = _SLOW_ATTEMPT
            raise
        self._failures = 0
        self._attempt_seconds = max(_ATTEMPT, 2 * (time.monotonic() - began_at))
        return result


def _refresh_leaders(consumer: Consumer, topics: set[str], seconds: float) -> None:
    """Update the metadata cache, which a timed-out ListOffsets request leaves as it is."""
    only = next(iter(topics)) if len(topics) == 1 else None
    found = consumer.list_topics(only, seconds).topics
    if only is not None and found[only].error is not None:
        raise KafkaException(found[only].error)


def first_ends(kafka: Kafka, topic: str, partitions: int, *, committed: bool = True) -> dict[int, int]:
    """End offsets for a starting component; waits for a new topic to get its leaders.

    Raises:
        KafkaNotReadyError: Kafka did not answer within 30 s.
    """
    with Offsets(kafka, committed=committed, timeout=START_TIMEOUT) as offsets:
        try:
            return offsets.ends(topic, partitions)
        except KafkaException as error:
            raise KafkaNotReadyError(
                f"Cannot get the end offsets of {topic} from Kafka at {kafka}: {error.args[0].str()}. "
                "Check that the topic exists and that each partition has a leader."
            ) from None


def from_end(kafka: Kafka, topic: str) -> TopicPartition:
    """The current end of a single-partition topic, as a reader's start. Raises as `first_ends` does."""
    return TopicPartition(topic, 0, first_ends(kafka, topic, 1)[0])
