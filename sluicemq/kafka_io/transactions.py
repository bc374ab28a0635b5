"""Kafka transactions as context managers. Every call is bounded in time."""

import logging
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from functools import partial

from confluent_kafka import KafkaError, KafkaException, Producer, TopicPartition

from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.contracts.record_sizes import record_bytes
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES, MAX_ROUTED_RECORD_BYTES
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import CONNECT_ROUND_TRIPS, RoundTrip, round_trip
from sluicemq.kafka_io.clients import new_transactional_producer
from sluicemq.kafka_io.destinations import DestinationLostError, Destinations
from sluicemq.kafka_io.producing import OnDelivery, RecordHeaders, flush, produce_blocking
from sluicemq.kafka_io.record_limits import record_limit

log = logging.getLogger(__name__)

TIMEOUT_MS = 30_000
"""After this, Kafka aborts a transaction that a dead producer left open. A successor with its id does so at once."""
_BLOCKED = 5.0  # seconds after which an id whose last transaction does not complete counts as blocked
_OFFSETS = 5.0  # seconds for the group coordinator; a member's session is hardly longer
_TICK = 0.1  # seconds
_INITIALIZE = 1.0  # seconds for one call of `init_transactions`
_ABORT = 2.0  # seconds; if this is too short, the next producer with the same id completes the abort


class RecordWriter:
    """Writes one batch with any producer, from a thread that may block. Its records share a timestamp."""

    def __init__(self, producer: Producer, kafka: Kafka, *, drops_oversize: bool = True) -> None:
        """Unless it `drops_oversize` records, Kafka rejects them, and their delivery reports say so."""
        self._drops_oversize = drops_oversize
        self._producer = producer
        self._kafka = kafka
        self._at_ms = epoch_ms()
        self.patience = round_trip(kafka).patience()
        """Seconds for each step that waits for replication."""
        self._lost: Callable[[], set[str]] = set

    def watch(self, destinations: Destinations, topics: Iterable[KafkaTopic]) -> None:
        """Raise `DestinationLostError` from any later wait, once one of these topics is unavailable (I11)."""
        self._lost = partial(destinations.unavailable, list(topics))

    def produce(
        self,
        topic: str,
        value: bytes | None,
        key: bytes,
        headers: RecordHeaders = (),
        partition: int = -1,
        on_delivery: OnDelivery | None = None,
    ) -> None:
        """Add a record. An oversize record is logged and dropped, because it would fail every retry (I10)."""
        headers = list(headers)
        size = record_bytes(key, value, headers) if self._drops_oversize else 0
        if size > MAX_ROUTED_RECORD_BYTES and size > min(
            LARGEST_RECORD_BYTES, record_limit(self._kafka, topic)
        ):
            log.warning("Dropped a record for %s: it is too large for Kafka", topic)
            return
        try:
            self._producer.produce(
                topic,
                value,
                key,
                partition,
                on_delivery=on_delivery,
                timestamp=self._at_ms,
                headers=headers,  # type: ignore[arg-type] # invariance only
            )
        except BufferError:
            self._producer.poll(0)  # delivery reports take up room until they are served
            produce_blocking(
                self._producer,
                topic,
                value,
                key,
                headers=headers,
                partition=partition,
                on_delivery=on_delivery,
                timeout=self.patience,
                on_wait=self._check_destinations,
            )

    def flush(self) -> None:
        """Wait for the delivery reports of all records so far; raises `KafkaNotReadyError` on timeout."""
        flush(self._producer, self.patience, self._check_destinations)

    def _check_destinations(self) -> None:
        if lost := self._lost():
            raise DestinationLostError(f"Kafka topic {min(lost)} became unavailable during a write")


class Transaction(RecordWriter):
    """An open transaction."""

    def send_offsets(self, offsets: Sequence[TopicPartition], group: object) -> None:
        """Add a group's offsets, given its `consumer_group_metadata()`. Kafka rejects an outdated member (KIP-447).

        If the coordinator moves at the wrong moment, librdkafka stops looking for it and ignores this call's timeout
        (librdkafka#5456, librdkafka#5511). Patience would not help, so the limit is short. The call runs in a thread,
        which is then abandoned together with the producer.
        """
        sent: Future[None] = Future()

        def send() -> None:
            try:
                self._producer.send_offsets_to_transaction(list(offsets), group, self.patience)
                sent.set_result(None)
            except Exception as error:
                sent.set_exception(error)

        threading.Thread(target=send, name="send-offsets", daemon=True).start()
        trip = round_trip(self._kafka)
        began_at = time.monotonic()
        while wait([sent], _TICK).not_done:
            if time.monotonic() - began_at > trip.limit(_OFFSETS, CONNECT_ROUND_TRIPS):
                raise KafkaNotReadyError("The group coordinator did not accept the offsets in time")
            self._check_destinations()
        sent.result()


@contextmanager
def transaction(producer: Producer, kafka: Kafka) -> Iterator[Transaction]:
    """Commit when the block ends; abort if it raises.

    Raises:
        KafkaException, KafkaNotReadyError: The outcome is unknown. Discard the producer and reload from Kafka.
    """
    opened = Transaction(producer, kafka)
    producer.begin_transaction()
    try:
        yield opened
        opened.flush()  # the commit would do it too, but without watching the destinations
        producer.commit_transaction(opened.patience)
    except BaseException:
        try:
            # While it is open, it holds back read_committed consumers.
            producer.abort_transaction(round_trip(kafka).limit(_ABORT))
        except KafkaException:
            with suppress(KafkaException):
                producer.purge(blocking=False)
                producer.poll(0)
        raise


def fencing_producer(
    kafka: Kafka,
    transactional_id: str,
    *,
    timeout_ms: int = TIMEOUT_MS,
    spare_ids: int = 0,
    is_cancelled: Callable[[], bool] = lambda: False,
) -> Producer:
    """A producer ready for transactions. Earlier ones with its id are fenced and their open transaction is aborted.

    Args:
        kafka: The cluster.
        transactional_id: The id.
        timeout_ms: See `TIMEOUT_MS`.
        spare_ids: How many ids `<id>.spare<n>` to fall back on. A transaction that touched an offline partition blocks
            its id until that partition is back (I11). Only safe if every transaction is also fenced by group offsets.
        is_cancelled: Checked every second while Kafka does not answer.

    Raises:
        KafkaException: Kafka did not answer, or all the ids are blocked.
    """
    name = transactional_id
    spare = 0
    while True:
        producer = new_transactional_producer(kafka, name, {"transaction.timeout.ms": timeout_ms})
        try:
            _initialize(producer, round_trip(kafka), is_cancelled)
            return producer
        except KafkaException as error:
            if (
                error.args[0].code() != KafkaError.CONCURRENT_TRANSACTIONS
                or spare == spare_ids
                or is_cancelled()
            ):
                raise
        log.warning("The last transaction of %s cannot complete; continuing with a spare id", name)
        spare += 1
        name = f"{transactional_id}.spare{spare}"


def _initialize(producer: Producer, trip: RoundTrip, is_cancelled: Callable[[], bool]) -> None:
    """A call after a timeout continues the first, on the connections that it has opened.

    The calls are short because the limits change: just after a failover, the round trip can be many seconds.
    """
    began_at = time.monotonic()
    while True:
        try:
            producer.init_transactions(_INITIALIZE)
            return
        except KafkaException as error:
            if error.args[0].code() == KafkaError.CONCURRENT_TRANSACTIONS:
                limit = trip.limit(_BLOCKED, CONNECT_ROUND_TRIPS)
            else:
                limit = trip.patience(CONNECT_ROUND_TRIPS)
            if not error.args[0].retriable() or is_cancelled() or time.monotonic() - began_at >= limit:
                raise
