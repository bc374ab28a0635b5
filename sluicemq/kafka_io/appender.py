"""Appends records from an event loop, and reports there when each is durable (I1).

librdkafka reports deliveries only when polled, and a polling thread would take the GIL from the loop once per record.
So the loop polls: every millisecond while a report is due, and never otherwise.

librdkafka adds no request to a partition with five records in flight. If it has more for that partition, its thread
spins until Kafka answers. So the producer lingers, and the records of one loop iteration share a request. The loop then
ends the linger by flushing for a millisecond: pacing is left to the callers (`batching`). On a long link that is not
enough: there, the records for an edge's uplink wait here until the producer can send them.
"""

import asyncio
import logging
import time
from collections import deque
from collections.abc import Callable
from functools import partial

from confluent_kafka import KafkaError, KafkaException, Message, ThrottleEvent

from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.headers import Headers
from sluicemq.formats.message_topics import MAX_PUBLISH_RECORD_BYTES
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import RoundTrip, round_trip
from sluicemq.kafka_io.clients import Config, new_producer
from sluicemq.kafka_io.connection_watch import ConnectionWatch

log = logging.getLogger(__name__)

Durable = Callable[[KafkaError | None, Message], None]

_TICK = 0.001  # seconds between polls; an acknowledgement waits half of it on average
_LINGER_MS = 3  # the loop appends several hundred records in this time
_BLOCKING = 5  # records in flight, after which librdkafka sends no more to their partition
_LONG_LINK = 0.01  # seconds of a round trip; the linger covers much of a shorter one
_MOST_GATHERED = 1_000  # records; handing more to the producer at once would delay the loop
_CLOSE = 5.0  # seconds for the last records
_SAMPLE = 1.0  # seconds between measurements of the round trip


class Appender:
    """One idempotent producer: the records of a partition are appended in the order of the calls.

    After a fatal error, nobody knows which pending records Kafka has. None is reported as durable or as rejected, and
    the queue appears full from then on, so that clients keep their messages and send them again elsewhere.
    """

    def __init__(
        self,
        kafka: Kafka,
        on_fatal: Callable[[Exception], None] | None = None,
        max_record_bytes: int = MAX_PUBLISH_RECORD_BYTES,
        overrides: Config | None = None,
        timestamp: Callable[[], int] = epoch_ms,
        *,
        has_one_partition: bool = False,
    ) -> None:
        """Connect. `on_fatal` is called once, in the loop, if the producer fails for good or a callback raises.

        `timestamp` dates the records of each loop iteration, and Kafka's retention counts from that.
        `has_one_partition` lets `enqueue` gather records on a long link. With several partitions, that would make
        each wait for the others.
        """
        self._has_one_partition = has_one_partition
        self._is_gathering = False
        self._timestamp = timestamp
        self._at_ms = 0
        self.failure: Exception | None = None
        """What ended the appender, if anything did."""
        self._on_fatal = on_fatal
        self._round_trip = round_trip(kafka)
        settings = {
            "message.max.bytes": max_record_bytes,
            "linger.ms": _LINGER_MS,
            "throttle_cb": partial(_note_throttle, self._round_trip),
        }
        self._producer = new_producer(kafka, {**settings, **(overrides or {})}, logged=True)
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.Handle | None = None
        self._has_new_records = False
        self._overflow: deque[tuple[str, bytes | None, bytes, Headers, Durable, int]] = deque()
        self._waiting: list[Callable[[], None]] = []
        self._reported_at = 0.0
        self._produced = self._reported = 0
        self._is_sample_due = True
        self._watch = ConnectionWatch(kafka)
        self._sampled_topic = ""

    def append(
        self,
        topic: str,
        value: bytes | None,
        key: bytes,
        headers: Headers,
        durable: Durable,
        partition: int = -1,
    ) -> None:
        """Append a record, for callers that can drop it or apply back-pressure.

        `durable` is called in the loop once all in-sync replicas have the record, or with Kafka's rejection.

        Raises:
            BufferError: The queue is full; see `when_room`.
            KafkaException: Kafka can never accept the record, for example because of its size.
        """
        if self._overflow or self.failure is not None:
            raise BufferError
        self._produce(topic, value, key, headers, durable, partition)

    def enqueue(
        self,
        topic: str,
        value: bytes | None,
        key: bytes,
        headers: Headers,
        durable: Durable,
        partition: int = -1,
    ) -> None:
        """As `append`, but a record waits its turn if the queue is full, and every rejection goes to `durable`.

        The caller bounds how many records it has pending.
        """
        self._overflow.append((topic, value, key, headers, durable, partition))
        if len(self._overflow) == 1:
            self._is_gathering = self._has_one_partition and self._round_trip.seconds > _LONG_LINK
            if not self._is_gathering:
                self._drain_overflow()
            elif self._timer is None:
                self._tick_soon()
        elif self._is_gathering and len(self._overflow) >= _MOST_GATHERED:
            self._drain_overflow()

    def when_room(self, resume: Callable[[], None]) -> None:
        """Call back once when `append` is worth trying again."""
        self._waiting.append(resume)

    @property
    def pending(self) -> int:
        """Records that Kafka has not acknowledged yet."""
        return len(self._producer) + len(self._overflow)

    @property
    def stalled_for(self) -> float:
        """Seconds for which Kafka has acknowledged nothing although records are pending."""
        return 0.0 if self._timer is None else self._loop.time() - self._reported_at

    def flush(self, timeout: float) -> int:
        """Block until everything is acknowledged or `timeout` seconds have passed; returns `pending`."""
        deadline = time.monotonic() + timeout
        while self.pending and self.failure is None and time.monotonic() < deadline:
            self._serve_reports(flush=True)
        return self.pending

    def close(self, timeout: float = _CLOSE) -> None:
        """Flush for a few seconds, then drop the rest, so that nothing is written after the owner has stopped."""
        if left := self.flush(self._round_trip.limit(timeout)):
            log.warning("Stopping with %d records that Kafka has not acknowledged", left)
            self.failure = self.failure or KafkaNotReadyError("The producer is closed")
            self._producer.purge(blocking=False)

    def _produce(
        self, topic: str, value: bytes | None, key: bytes, headers: Headers, durable: Durable, partition: int
    ) -> None:
        if not self._has_new_records:
            self._at_ms = self._timestamp()
            self._has_new_records = True
            self._tick_soon()
        if self._is_sample_due:
            self._is_sample_due = False
            durable = partial(self._observe, durable)
            self._sampled_topic = topic
            self._loop.call_later(_SAMPLE, setattr, self, "_is_sample_due", True)
        try:
            at_ms = self._at_ms
            self._producer.produce(topic, value, key, partition, durable, timestamp=at_ms, headers=headers)  # type: ignore[arg-type] # invariance only
        except KafkaException as error:
            if error.args[0].code() == KafkaError._FATAL:
                raise BufferError from None  # the next poll raises the cause
            raise
        self._produced += 1

    def _observe(self, durable: Durable, error: KafkaError | None, record: Message) -> None:
        # Records that have waited for an outage to end say nothing about the round trip.
        if error is None and (seconds := record.latency() or 0) < self._round_trip.request_seconds:
            self._round_trip.observe(seconds)
        durable(error, record)

    def _drain_overflow(self) -> None:
        self._is_gathering = False
        while self._overflow and self.failure is None:
            topic, value, key, headers, durable, partition = self._overflow[0]
            try:
                self._produce(topic, value, key, headers, durable, partition)
            except BufferError:
                return
            except KafkaException as error:
                self._loop.call_soon(self._reject, durable, error.args[0], Message(topic=topic, key=key))
            self._overflow.popleft()

    def _tick_soon(self) -> None:
        if self._timer is None:
            self._reported_at = self._loop.time()  # nothing was due before
        else:
            self._timer.cancel()
        self._timer = self._loop.call_soon(self._tick)

    def _tick(self) -> None:
        is_new = self._has_new_records
        self._has_new_records = False
        if self.failure is None:
            self._serve_reports(flush=is_new)
        if (
            self.failure is None
            and self.stalled_for > _SAMPLE
            and self._watch.is_lost_alone(self._producer, self._sampled_topic)
        ):
            self._fail(
                KafkaNotReadyError("Kafka answers, but the producer has lost its connections for good")
            )
        if self.failure is None and not self._has_new_records:
            self._timer = self._loop.call_later(_TICK, self._tick) if self.pending else None

    def _serve_reports(self, *, flush: bool) -> None:
        try:
            # librdkafka queues a fatal error ahead of the reports of the records that it fails because of it.
            if flush:
                self._producer.flush(_TICK)  # a shorter one would end before librdkafka's threads notice it
            else:
                self._producer.poll(0)
            if self._is_gathering and len(self._producer) < _BLOCKING:
                self._drain_overflow()
            # What a poll returns includes connection errors and log lines, which are no progress.
            if (reported := self._produced - len(self._producer)) <= self._reported:
                return
            self._reported = reported
            self._reported_at = self._loop.time()
            self._watch.reset()
            if not self._is_gathering:
                self._drain_overflow()
            ready = self._waiting
            self._waiting = []
            for resume in ready:
                resume()
        except Exception as error:
            self._fail(error)

    def _reject(self, durable: Durable, error: KafkaError, record: Message) -> None:
        try:
            durable(error, record)
        except Exception as raised:
            self._fail(raised)

    def _fail(self, error: Exception) -> None:
        self.failure = error
        if self._on_fatal is None:
            log.error("The Kafka producer has stopped", exc_info=error)
        else:
            self._on_fatal(error)


def _note_throttle(measured: RoundTrip, event: ThrottleEvent) -> None:
    """A throttled producer sends nothing for a while, which must not look like an outage (I17)."""
    if not event.throttle_time:
        return  # the end of one
    if not measured.throttle_seconds:
        log.warning("Kafka's quota delays this node's writes: raise it if that lasts (%s)", event)
    measured.observe_throttle(event.throttle_time)
