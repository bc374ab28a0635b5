"""Batched polling, shared by the continuous reader and the range reader."""

from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass, field
from time import sleep
from typing import cast

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.clients import PREFETCHED_RECORDS, READER_SETTINGS, new_consumer
from sluicemq.kafka_io.query_client import Partition

_RESUMED_FETCH = 0.015  # seconds; `fetch.queue.backoff.ms` and a quick round trip
_SLOWEST_FETCH = 0.5  # further seconds at most, so that timers and rebalances are still served
_PLANNING = 0.001  # seconds in which librdkafka chooses the partitions of its next fetch

offset_of = cast(Callable[[Message], int], Message.offset)
"""The offset of a consumed record."""


@dataclass(slots=True)
class Batch:
    """The result of one poll."""

    records: list[Message]
    """In offset order within each partition; never error events."""
    ends: dict[Partition, int] = field(default_factory=dict)
    """The end offsets of the partitions whose end was reached."""
    errors: list[KafkaError] = field(default_factory=list)
    """Non-fatal errors; the consumer keeps retrying."""
    version: int = 0
    """The number of the last `LogReader.change` that was applied before the poll."""

    def positions(self) -> dict[Partition, int]:
        """The next offset of each partition in this batch, past transaction markers at its end."""
        last = {(record.topic(), record.partition()): record for record in self.records}
        positions = {cast(Partition, partition): offset_of(record) + 1 for partition, record in last.items()}
        for partition, end in self.ends.items():
            positions[partition] = max(end, positions.get(partition, 0))
        return positions


def poll_batch(consumer: Consumer, size: int, seconds: float, round_trip: float = 0.0) -> Batch | None:
    """Wait for one record or event, and return up to `size`, from about two fetches at most; None on timeout.

    `round_trip` is Kafka's, in seconds. It extends the wait for the second fetch, possibly beyond `seconds`.

    Raises:
        KafkaException: The consumer had a fatal error.
    """
    messages = consumer.consume(size, 0)
    if not messages:
        messages = _next_fetch(consumer, size, seconds)
    elif seconds and PREFETCHED_RECORDS <= len(messages) < size:
        # It has stopped fetching while the caller was busy. What came since then would wait for another whole turn.
        wait = min(seconds, _RESUMED_FETCH) + min(2 * round_trip, _SLOWEST_FETCH)
        messages += _next_fetch(consumer, size - len(messages), wait)
    if not messages:
        return None
    if not any(map(Message.error, messages)):
        return Batch(messages)
    batch = Batch([])
    for message in messages:
        error = message.error()
        if error is None:
            batch.records.append(message)
        elif error.code() == KafkaError._PARTITION_EOF:
            batch.ends[cast(Partition, (message.topic(), message.partition()))] = offset_of(message)
        elif error.fatal() or error.code() == KafkaError._FATAL:
            raise KafkaException(error)
        else:
            batch.errors.append(error)
    return batch


def _next_fetch(consumer: Consumer, size: int, seconds: float) -> list[Message]:
    first = consumer.poll(seconds)  # `consume` with a timeout would wait for a full batch
    if first is None:
        return []
    messages = [first, *consumer.consume(min(size - 1, 1), 0)]
    if len(messages) > 1 and not messages[1].error():
        # librdkafka now checks for each partition whether the queue is full. If we emptied it in between, it would
        # fetch only the later ones, and the others would wait for up to `fetch.wait.max.ms`.
        sleep(_PLANNING)
    return messages + consumer.consume(size - len(messages), 0)


def last_per_key(batches: Iterable[list[Message]]) -> list[Message]:
    """What compaction would leave of one partition, tombstones included, in offset order."""
    latest: dict[bytes | None, Message] = {}
    for records in batches:
        latest.update(zip(map(Message.key, records), records, strict=True))  # no bytecode per record
    return sorted(latest.values(), key=offset_of)


def draining(records: list[Message]) -> Iterator[Message]:
    """Empty a list in its order. Freeing a million records at once would block all threads for a second."""
    records.reverse()
    while records:
        yield records.pop()


def follow(kafka: Kafka, start: TopicPartition) -> Generator[Message | None]:
    """A partition's records in the caller's thread, without end; None while idle, to let it check a deadline.

    Close the generator to disconnect.
    """
    with closing(new_consumer(kafka, READER_SETTINGS)) as consumer:
        consumer.assign([start])
        while True:
            batch = poll_batch(consumer, size=100, seconds=0.2)
            yield from batch.records if batch and batch.records else [None]
