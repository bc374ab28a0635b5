"""Producing from a thread that may block. The event loop uses `kafkaio.appender` instead."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable

from confluent_kafka import KafkaError, Message, Producer

from kafkaio.errors import KafkaNotReadyError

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
) -> None:
    """Queue a record, waiting up to `timeout` seconds while the producer's queue is full.

    Raises:
        KafkaNotReadyError: The queue stayed full.
        KafkaException: The producer rejected the record.
    """
    deadline = time.monotonic() + timeout
    listed: list[tuple[str, str | bytes | None]] = list(headers)
    while True:
        try:
            producer.produce(topic, value, key, partition, on_delivery=on_delivery, headers=listed)
            return
        except BufferError:
            if time.monotonic() >= deadline:
                raise KafkaNotReadyError(
                    f"Cannot write to {topic}: the producer's queue stays full"
                ) from None
            producer.poll(_POLL)
