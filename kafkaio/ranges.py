"""Bounded reads of one partition. A read is complete or raises; it never ends early in silence."""

from __future__ import annotations

import time
from bisect import bisect_left
from collections.abc import Callable, Generator, Iterable, Mapping
from contextlib import closing
from typing import Self

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from kafkaio.batches import READER_SETTINGS, last_per_key, offset_of, poll_batch
from kafkaio.clients import new_consumer
from kafkaio.connection import Kafka

_BATCH = 500  # records; batches of 2,000 are slower
_POLL = 0.1  # seconds between checks for cancellation
_NEAR = 200  # offsets that are cheaper to read past than to seek past
_SETTINGS = READER_SETTINGS | {
    "fetch.wait.max.ms": 10,  # an empty fetch reports the end of a partition, and delays the next range
    # A prefetched record takes several hundred bytes however small it is. Larger records are still fetched.
    "queued.min.messages": 20_000,
    "fetch.message.max.bytes": 512 << 10,
    "fetch.queue.backoff.ms": 2,
}


class RangeReader:
    """Reads committed records in `[start, end)`, one range at a time, on a long-lived consumer. Not thread-safe.

    Offsets removed by retention or compaction are skipped. A transaction that is open before `end` is waited for.
    Every read raises `KafkaException` on timeout, cancellation or denied access; the reader stays usable.
    """

    def __init__(
        self,
        kafka: Kafka,
        *,
        timeout: float = 20.0,
        is_cancelled: Callable[[], bool] = lambda: False,
        overrides: Mapping[str, str | int | float | bool] | None = None,
    ) -> None:
        """Prepare the reader; the first read connects.

        Args:
            kafka: The cluster.
            timeout: Seconds without progress after which a read fails. The default outlasts a leader election.
            is_cancelled: Checked at least ten times a second during a read.
            overrides: librdkafka settings.
        """
        self._kafka = kafka
        self._timeout = timeout
        self._is_cancelled = is_cancelled
        self._settings = {**_SETTINGS, **(overrides or {})}
        self._consumer: Consumer | None = None
        self._current_read: object = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Disconnect. A later read reconnects."""
        if self._consumer is not None:
            self._consumer.close()
        self._consumer = self._current_read = None

    def batches(
        self, topic: str, partition: int, start: int, end: int
    ) -> Generator[list[Message], None, None]:
        """The records of a range, in non-empty lists. Starting another read abandons this one."""
        if start >= end:
            return
        if self._consumer is None:
            self._consumer = new_consumer(self._kafka, self._settings)
        consumer = self._consumer
        self._current_read = read = object()
        try:
            consumer.assign([TopicPartition(topic, partition, start)])
            for records in self._poll_range(consumer, topic, partition, start, end):
                yield records
                if self._current_read is not read:
                    raise RuntimeError("This read was abandoned; use one RangeReader per concurrent read")
        except KafkaException:
            self.close()  # its metadata may be stale for good
            raise
        finally:
            if self._current_read is read:
                consumer.unassign()

    def records(self, topic: str, partition: int, start: int, end: int) -> Generator[Message, None, None]:
        """The records of a range, one by one."""
        with closing(self.batches(topic, partition, start, end)) as batches:
            for records in batches:
                yield from records

    def latest(self, topic: str, partition: int, start: int, end: int) -> list[Message]:
        """The last record of each key in a range, tombstones included, in offset order."""
        return last_per_key(self.batches(topic, partition, start, end))

    def first(self, topic: str, partition: int, start: int, end: int) -> Message | None:
        """The first record of a range, if it has any."""
        with closing(self.records(topic, partition, start, end)) as records:
            return next(records, None)

    def at(self, topic: str, partition: int, offsets: Iterable[int]) -> dict[int, Message]:
        """The records at these offsets, except those that no longer exist."""
        wanted = set(offsets)
        runs: list[list[int]] = []
        for offset in sorted(wanted):
            if not runs or offset > runs[-1][-1] + _NEAR:
                runs.append([])
            runs[-1].append(offset)
        return {
            offset_of(record): record
            for run in runs
            for record in self.records(topic, partition, run[0], run[-1] + 1)
            if offset_of(record) in wanted
        }

    def _poll_range(
        self, consumer: Consumer, topic: str, partition: int, position: int, end: int
    ) -> Generator[list[Message], None, None]:
        deadline = time.monotonic() + self._timeout
        cause = "Kafka does not answer"
        while position < end:
            if self._is_cancelled():
                raise KafkaException(KafkaError(KafkaError._INTR, f"Reading {topic} was cancelled"))
            reached = position
            if (batch := poll_batch(consumer, _BATCH, _POLL)) is not None:
                if records := batch.records:
                    reached = offset_of(records[-1]) + 1
                    low, high = (bisect_left(records, bound, key=offset_of) for bound in (position, end))
                    if low < high:
                        yield records[low:high]
                if (stable := batch.ends.get((topic, partition))) is not None:
                    reached = max(reached, stable)
                    cause = "a transaction is still open, or the log was truncated"
                for error in batch.errors:
                    if error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED:
                        raise KafkaException(error)
                    cause = error.str()
            if reached > position:
                position, deadline = reached, time.monotonic() + self._timeout
            elif time.monotonic() > deadline:
                text = f"Reading {topic} partition {partition} stalled at offset {position} of {end}: {cause}"
                raise KafkaException(KafkaError(KafkaError._TIMED_OUT, text))
