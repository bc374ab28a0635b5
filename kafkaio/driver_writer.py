"""The producer that the router's driver shares among markers, positions and status reports."""

from __future__ import annotations

import functools
import threading
from collections.abc import Callable, Sequence
from typing import NamedTuple

from kafkaio import Kafka, KafkaError, KafkaException, Message, Producer
from kafkaio.batches import offset_of
from kafkaio.clients import new_producer
from kafkaio.producing import OnDelivery
from sluicemq.kafka.timeouts import CONNECT_ROUND_TRIPS, round_trip

_POLL_SECONDS = 0.01  # short, because another thread's poll may serve the delivery report
_PRODUCER = {
    "enable.idempotence": False,  # a deduplicated retry would report no offset
    # A position can name many thousand paused topics, mostly with equal offsets.
    "compression.type": "gzip",
    "message.max.bytes": 32 << 20,
}


class Record(NamedTuple):
    """A record to write."""

    topic: str
    partition: int
    key: bytes
    value: bytes | None
    headers: Sequence[tuple[str, bytes]] = ()


class DriverWriter:
    """Gives up on a record after `RoundTrip.patience`. Any thread may use it; the first record connects."""

    def __init__(self, kafka: Kafka) -> None:
        self._kafka = kafka
        self._lock = threading.Lock()
        self._producer: Producer | None = None

    @property
    def producer(self) -> Producer:
        """For records that nobody waits for."""
        with self._lock:
            if self._producer is None:
                timeout_ms = round(1_000 * round_trip(self._kafka).patience(CONNECT_ROUND_TRIPS))
                self._producer = new_producer(self._kafka, _PRODUCER | {"message.timeout.ms": timeout_ms})
            return self._producer

    def write(self, records: Sequence[Record], is_over: Callable[[], bool] = lambda: False) -> list[int]:
        """Append records and return their offsets.

        Raises:
            KafkaException: One was not acknowledged, or `is_over` ended the wait. It may still be written.
        """
        producer = self.producer
        reports = dict[int, Message]()

        def report(index: int, _: KafkaError | None, message: Message) -> None:
            reports[index] = message

        def wait() -> None:
            if is_over():
                reason = f"cannot write to {records[0].topic}"
                raise KafkaException(KafkaError(KafkaError._MSG_TIMED_OUT, reason))
            producer.poll(_POLL_SECONDS)

        for index, record in enumerate(records):
            while not _enqueue(producer, record, functools.partial(report, index)):
                wait()
        while len(reports) < len(records):
            wait()
        for message in reports.values():
            if error := message.error():
                with self._lock:
                    if self._producer is producer:
                        self._producer = None  # its metadata may be stale for good
                raise KafkaException(error)
        return [offset_of(reports[index]) for index in range(len(records))]


def _enqueue(producer: Producer, record: Record, on_delivery: OnDelivery) -> bool:
    """False if the producer's queue is full."""
    topic, partition, key, value, headers = record
    try:
        producer.produce(topic, value, key, partition, on_delivery=on_delivery, headers=list(headers))
    except BufferError:
        return False
    return True


@functools.cache
def driver_writer(kafka: Kafka) -> DriverWriter:
    """This process's writer for a cluster."""
    return DriverWriter(kafka)
