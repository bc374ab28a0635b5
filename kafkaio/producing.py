"""Producing from a thread that may block. The event loop uses `kafkaio.appender` instead."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

from confluent_kafka import KafkaError, KafkaException, Message, Producer

from contracts.wall_clock import epoch_ms
from kafkaio.clients import new_producer
from sluicemq.kafka.connection import Kafka
from sluicemq.kafka.errors import KafkaNotReadyError
from sluicemq.kafka.timeouts import round_trip

RecordHeaders = Iterable[tuple[str, bytes | None]]
OnDelivery = Callable[[KafkaError | None, Message], None]

_POLL = 0.1  # seconds


def produce_blocking(
    producer: Producer,
    topic: str,
    value: bytes | None,
    key: bytes | None,
    *,
    headers: RecordHeaders = (),
    partition: int = -1,
    on_delivery: OnDelivery | None = None,
    timeout: float = 30.0,
    on_wait: Callable[[], None] = lambda: None,
) -> None:
    """Queue a record, waiting up to `timeout` seconds while the producer's queue is full.

    `on_wait` is called regularly meanwhile, and may raise to end the wait.

    Raises:
        KafkaNotReadyError: The queue stayed full.
        KafkaException: The producer rejected the record.
    """
    deadline = time.monotonic() + timeout
    listed: list[tuple[str, str | bytes | None]] = list(headers)
    while True:
        try:
            producer.produce(
                topic, value, key, partition, on_delivery=on_delivery, timestamp=epoch_ms(), headers=listed
            )
            return
        except BufferError:
            if time.monotonic() >= deadline:
                raise KafkaNotReadyError(
                    f"Cannot write to {topic}: the producer's queue stays full"
                ) from None
            on_wait()
            producer.poll(_POLL)


def flush(producer: Producer, seconds: float, on_wait: Callable[[], None] = lambda: None) -> None:
    """Wait for the delivery reports of all records so far; raises `KafkaNotReadyError` on timeout.

    `on_wait` is as for `produce_blocking`.
    """
    deadline = time.monotonic() + seconds
    while left := producer.flush(_POLL):
        if time.monotonic() >= deadline:
            raise KafkaNotReadyError(f"Kafka did not acknowledge {left} records within {seconds:.0f} s")
        on_wait()


class BatchWriter:
    """Writes batches that must be durable before a transaction commits, but cannot be part of it."""

    def __init__(self, kafka: Kafka) -> None:
        self._kafka = kafka
        self._round_trip = round_trip(kafka)
        self._producer: Producer | None = None

    def connect(self, topics: Iterable[str]) -> None:
        """Look up these topics now, so that the first batch need not."""
        with suppress(KafkaException):
            self._producer = new_producer(self._kafka)
            for topic in topics:
                self._producer.list_topics(topic, timeout=self._round_trip.patience())

    @contextmanager
    def batch(self) -> Iterator[Callable[..., None]]:
        """Yield `produce_blocking` with its producer bound, then wait for all delivery reports.

        Raises:
            KafkaException, KafkaNotReadyError: Kafka did not acknowledge the records in time.
        """
        if self._producer is None:
            self._producer = new_producer(self._kafka)
        try:
            yield partial(produce_blocking, self._producer)
            flush(self._producer, self._round_trip.patience())
        except BaseException:
            self.close()  # otherwise they could be written later, when they may be wrong
            raise

    def close(self) -> None:
        """Disconnect, dropping what is not durable."""
        if self._producer is not None:
            self._producer.purge(blocking=False)
            self._producer = None
