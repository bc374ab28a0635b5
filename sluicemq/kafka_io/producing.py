"""Producing from a thread that may block. The event loop uses `sluicemq.kafka_io.appender` instead."""

import time
from collections.abc import Callable, Iterable

from confluent_kafka import KafkaError, Message, Producer

from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_config.errors import KafkaNotReadyError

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
