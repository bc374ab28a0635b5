"""Writes records and waits for them, from a thread that may block. The event loop uses `kafka_io.appender` instead."""

import threading
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import cache, partial
from typing import Any, NamedTuple

from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_config.timeouts import CONNECT_ROUND_TRIPS, round_trip
from sluicemq.kafka_io import Kafka, KafkaError, KafkaException, Message, Producer
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.producing import OnDelivery, RecordHeaders
from sluicemq.kafka_io.records import position_of

_POLL_SECONDS = 0.02  # short, because another thread's poll may serve our delivery report


class Record(NamedTuple):
    """A record to write."""

    topic: str
    key: bytes
    value: bytes | None
    headers: RecordHeaders = ()
    partition: int = -1
    """By default, that of the key."""


class Writer:
    """Any thread may use it; the first record connects.

    Unlike a gateway's producer, it gives up once Kafka has answered nothing for `RoundTrip.patience`, because its
    caller is waiting and can retry. It then drops what it has queued, which could be outdated by the time it is sent.
    """

    def __init__(self, kafka: Kafka, overrides: Callable[[], dict[str, Any]] = dict) -> None:
        """`overrides` returns settings for each new producer."""
        self._kafka = kafka
        self._overrides = overrides
        self._lock = threading.Lock()
        self._producer: Producer | None = None

    @property
    def producer(self) -> Producer:
        """For records that nobody waits for."""
        with self._lock:
            if self._producer is None:
                self._producer = new_producer(self._kafka, self._overrides())
            return self._producer

    def connect(self, topic: str) -> None:
        """Look up a topic now, so that the first record need not."""
        with suppress(KafkaException):
            self.producer.list_topics(topic, timeout=round_trip(self._kafka).patience())

    def write(
        self, topic: str, key: bytes, value: bytes | None, headers: RecordHeaders = (), partition: int = -1
    ) -> tuple[int, int]:
        """As `write_all`, for one record. Returns its partition and offset."""
        [written] = self.write_all([Record(topic, key, value, headers, partition)])
        return position_of(written)

    def write_all(
        self, records: Iterable[Record], is_over: Callable[[], bool] = lambda: False
    ) -> list[Message]:
        """Wait until all in-sync replicas have the records, and return their delivery reports.

        Raises:
            KafkaException: One was rejected or not acknowledged, or `is_over` ended the wait. It may still be written.
        """
        written = []
        for outcome in self.try_all(list(records), is_over):
            if isinstance(outcome, KafkaError):
                raise KafkaException(outcome)
            written.append(outcome)
        return written

    def try_all(
        self, records: Sequence[Record], is_over: Callable[[], bool] = lambda: False
    ) -> list[Message | KafkaError]:
        """As `write_all`, but a record that Kafka rejects only gets the error in place of its report."""
        producer = self.producer
        outcomes: dict[int, Message | KafkaError] = {}
        answered_at = time.monotonic()

        def report(index: int, error: KafkaError | None, message: Message) -> None:
            nonlocal answered_at
            answered_at = time.monotonic()
            outcomes[index] = message if error is None else error

        def wait() -> None:
            if is_over():
                raise _timed_out(records[0].topic)
            if time.monotonic() - answered_at > _patience(self._kafka):
                self._abandon(producer)
                raise _timed_out(records[0].topic)
            producer.poll(_POLL_SECONDS)

        for index, record in enumerate(records):
            try:
                while not _enqueue(producer, record, partial(report, index)):
                    wait()
            except KafkaException as error:
                if error.args[0].code() == KafkaError.MSG_SIZE_TOO_LARGE:
                    outcomes[index] = error.args[0]
                    continue
                if not is_over():
                    self._abandon(producer)
                raise
        while len(outcomes) < len(records):
            wait()
        ordered = [outcomes[index] for index in range(len(records))]
        if any(isinstance(outcome, KafkaError) for outcome in ordered):
            self._forget(producer)  # the error may be fatal to it, or its metadata stale for good
        return ordered

    def close(self) -> None:
        """Disconnect, dropping what is not durable."""
        if (producer := self._producer) is not None:
            self._abandon(producer)

    def _abandon(self, producer: Producer) -> None:
        producer.purge(blocking=False)
        self._forget(producer)

    def _forget(self, producer: Producer) -> None:
        with self._lock:
            if self._producer is producer:
                self._producer = None


def _patience(kafka: Kafka) -> float:
    return round_trip(kafka).patience(CONNECT_ROUND_TRIPS)


def _timed_out(topic: str) -> KafkaException:
    return KafkaException(KafkaError(KafkaError._MSG_TIMED_OUT, f"writing to {topic} has timed out"))


def _enqueue(producer: Producer, record: Record, on_delivery: OnDelivery) -> bool:
    """False if the producer's queue is full."""
    topic, key, value, headers, partition = record
    try:
        producer.produce(
            topic, value, key, partition, on_delivery=on_delivery, timestamp=epoch_ms(), headers=list(headers)
        )
    except BufferError:
        return False
    return True


@cache
def driver_writer(kafka: Kafka) -> Writer:
    """The writer that the router's driver shares among markers, positions and status reports."""
    return Writer(
        kafka,
        lambda: {
            "enable.idempotence": False,  # a deduplicated retry would report no offset
            "message.timeout.ms": round(1_000 * _patience(kafka)),  # for the status reports
            # A position can name many thousand paused topics, mostly with equal offsets.
            "compression.type": "gzip",
            "message.max.bytes": 32 << 20,
        },
    )
