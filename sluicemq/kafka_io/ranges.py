"""Bounded reads of one partition. A read is complete or raises; it never ends early in silence."""

import time
from bisect import bisect_left
from collections.abc import Callable, Generator, Iterable
from contextlib import closing

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.batches import last_per_key, offset_of, poll_batch
from sluicemq.kafka_io.metadata_requests import request_leaders
from sluicemq.kafka_io.shared_clients import shared_clients

_BATCH = 500  # records; batches of 2,000 are slower
_POLL = 0.1  # seconds between checks for cancellation
_NEAR = 200  # offsets that are cheaper to read past than to seek past


class RangeReader:
    """Reads committed records in `[start, end)`, on consumers that it borrows from the process.

    Offsets removed by retention or compaction are skipped. A transaction that is open before `end` is waited for.
    Every read raises `KafkaException` on timeout, cancellation or denied access; the reader stays usable.
    """

    def __init__(
        self,
        kafka: Kafka,
        *,
        timeout: float | None = None,
        is_cancelled: Callable[[], bool] = lambda: False,
    ) -> None:
        """Prepare the reader.

        Args:
            kafka: The cluster.
            timeout: Seconds without progress after which a read fails. The default outlasts a failover.
            is_cancelled: Checked at least ten times a second during a read.
        """
        self._clients = shared_clients(kafka)
        self._timeout = self._clients.round_trip.patience(0) if timeout is None else timeout
        self._is_cancelled = is_cancelled

    def batches(self, topic: str, partition: int, start: int, end: int) -> Generator[list[Message]]:
        """The records of a range, in non-empty lists."""
        if start >= end:
            return
        with self._clients.range_consumer() as consumer:
            consumer.assign([TopicPartition(topic, partition, start)])
            request_leaders(consumer, topic)
            yield from self._poll_range(consumer, topic, partition, start, end)

    def records(self, topic: str, partition: int, start: int, end: int) -> Generator[Message]:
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
    ) -> Generator[list[Message]]:
        progressed_at = time.monotonic()
        skipped_to = position
        cause = "Kafka does not answer"
        while position < end:
            if self._is_cancelled():
                raise KafkaException(KafkaError(KafkaError._INTR, f"Reading {topic} was cancelled"))
            reached = position
            # A short range does not pay for records beyond its end.
            if (batch := poll_batch(consumer, min(_BATCH, end - position), _POLL)) is not None:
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
                position = reached
                progressed_at = time.monotonic()
            elif (skipped := consumer.position([TopicPartition(topic, partition)])[0].offset) > skipped_to:
                # Past transaction markers, of which a compacted topic can hold millions in a row.
                skipped_to = skipped
                progressed_at = time.monotonic()
            elif time.monotonic() - progressed_at > self._clients.round_trip.limit(self._timeout, 8):
                text = f"Reading {topic} partition {partition} stalled at offset {position} of {end}: {cause}"
                raise KafkaException(KafkaError(KafkaError._TIMED_OUT, text))
