"""Writes this router's heartbeats to `tbmq.sys.router`, and feeds those of all routers to the election."""

import logging
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress

from routing.supervision.election import TICK_SECONDS, Election
from sluicemq.contracts import typed_json
from sluicemq.contracts.router_record import HEARTBEATS, KEY, Heartbeat
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.timeouts import CONNECT_ROUND_TRIPS, Backoff, round_trip
from sluicemq.kafka_io import Consumer, Kafka, KafkaException, Producer, TopicPartition
from sluicemq.kafka_io.batches import offset_of, poll_batch
from sluicemq.kafka_io.clients import READER_SETTINGS, new_consumer, new_producer

MAX_UNACKNOWLEDGED = 12
"""No more heartbeats wait for Kafka than this. After an outage they arrive together, and each counts as a tick."""
_PRODUCER = {
    "enable.idempotence": False,
    "retries": 0,  # keeps the order; the next heartbeat replaces a failed one
    # Not 1: metadata requests go first, and on a slow Kafka one of them is always in flight.
    "max.in.flight": 4,
}
_CONSUMER = READER_SETTINGS | {"auto.offset.reset": "latest", "enable.partition.eof": False}
_LOG_END = -1

_log = logging.getLogger(__name__)


class Heartbeats:
    """The thread that connects an election to Kafka."""

    def __init__(self, kafka: Kafka, topic: str, election: Election, is_alive: Callable[[], bool]) -> None:
        """`is_alive` is called before each heartbeat. It blocks while the JVM is frozen, so none is sent (I16)."""
        self._kafka = kafka
        self._round_trip = round_trip(kafka)
        self._topic = topic
        self._election = election
        self._is_alive = is_alive
        self._stopping = threading.Event()

    @contextmanager
    def running(self) -> Iterator[None]:
        """Take part in the election for the length of the block, then resign."""
        thread = threading.Thread(target=self._run, name="heartbeats", daemon=True)
        thread.start()
        try:
            yield
        finally:
            self._stopping.set()
            thread.join(self._round_trip.limit(4 * TICK_SECONDS))

    def _run(self) -> None:
        back_off = Backoff(1.0)
        while not self._stopping.is_set():
            try:
                with closing(new_consumer(self._kafka, _CONSUMER)) as consumer:
                    consumer.assign([TopicPartition(self._topic, HEARTBEATS, _LOG_END)])
                    self._exchange(new_producer(self._kafka, _PRODUCER), consumer)
            except KafkaException as error:
                _log.warning("Cannot exchange heartbeats in %s: %s", self._topic, error.args[0].str())
                self._stopping.wait(back_off.pause())

    def _exchange(self, producer: Producer, consumer: Consumer) -> None:
        connected_at = time.monotonic()
        while not self._stopping.is_set() and self._is_alive():
            producer.poll(0)
            if len(producer) < MAX_UNACKNOWLEDGED:
                self._send(producer)
            self._receive(consumer, time.monotonic() + TICK_SECONDS)
            silence = time.monotonic() - max(connected_at, self._election.ticked_at or 0.0)
            # By now, the clients' own metadata may be at fault.
            if silence > self._round_trip.patience(CONNECT_ROUND_TRIPS):
                _log.warning("Heartbeats do not come back from %s; reconnecting", self._topic)
                return
        self._stopping.set()
        self._election.is_leaving = True  # spares the standby the timeout
        self._send(producer)
        producer.flush(self._round_trip.limit(TICK_SECONDS, 2))

    def _send(self, producer: Producer) -> None:
        producer.produce(self._topic, typed_json.dump(self._election.heartbeat()), KEY, HEARTBEATS)

    def _receive(self, consumer: Consumer, until: float) -> None:
        while (seconds := until - time.monotonic()) > 0:
            if (batch := poll_batch(consumer, 1_000, seconds)) is None:
                return
            for record in batch.records:
                with suppress(RecordError):
                    heartbeat = typed_json.load(Heartbeat, record.value(), "a heartbeat")
                    self._election.observe(heartbeat, offset_of(record), time.monotonic())
