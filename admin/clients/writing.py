"""Synchronous writes of single records, with a timeout."""

from __future__ import annotations

import queue
import threading
import time
from collections.abc import Sequence

from contracts.wall_clock import epoch_ms
from kafkaio import Kafka, KafkaError, KafkaException, Message, Producer
from kafkaio.clients import new_producer
from kafkaio.records import position_of
from sluicemq.kafka.timeouts import round_trip

_ROUND_TRIPS = 8  # a new producer connects twice, and gets metadata and its id
_POLL_SECONDS = 0.05  # short, because another thread's poll may serve our callback


class Writer:
    """A lazily created producer. Thread-safe."""

    def __init__(self, kafka: Kafka) -> None:
        # Unlike a gateway's producer, this one gives up: the caller is waiting and can retry.
        self._kafka = kafka
        self._lock = threading.Lock()
        self._producer: Producer | None = None

    def write(
        self, topic: str, key: bytes, value: bytes | None, headers: Sequence[tuple[str, bytes]] = (),
        partition: int = -1,
    ) -> tuple[int, int]:  # fmt: skip
        """Write a record, wait for all in-sync replicas, and return its partition and offset.

        Raises:
            KafkaException: The write was not acknowledged and will not be retried.
        """
        producer = self._get_producer()
        reports: queue.SimpleQueue[tuple[KafkaError | None, Message]] = queue.SimpleQueue()
        try:
            producer.produce(
                topic, value, key, partition, on_delivery=lambda error, message: reports.put((error, message)),
                timestamp=epoch_ms(), headers=list(headers),
            )  # fmt: skip
        except BufferError:
            raise KafkaException(KafkaError(KafkaError._QUEUE_FULL)) from None
        began_at = time.monotonic()
        kafka = round_trip(self._kafka)
        while reports.empty() and time.monotonic() - began_at < kafka.patience(_ROUND_TRIPS):
            producer.poll(_POLL_SECONDS)
        try:
            error, message = reports.get_nowait()
        except queue.Empty:
            producer.purge(blocking=False)  # it would retry for ever
            error = KafkaError(KafkaError._TIMED_OUT)
            message = None
        if error is not None or message is None:
            self._discard(producer)  # the error may be fatal to this producer
            raise KafkaException(error)
        return position_of(message)

    def _get_producer(self) -> Producer:
        with self._lock:
            if self._producer is None:
                self._producer = new_producer(self._kafka)
            return self._producer

    def _discard(self, producer: Producer) -> None:
        with self._lock:
            if self._producer is producer:
                self._producer = None
