"""`confluent_kafka.Producer`, with transactions."""

import time
from collections import defaultdict, deque
from dataclasses import dataclass
from functools import partial
from typing import Any

from confluent_kafka import KafkaError, KafkaException, Message, murmur2

from tests.simulation.kafka.broker import broker
from tests.simulation.kafka.client import Client, Connection, failure
from tests.simulation.machine.scheduler import scheduler

_RECORD_OVERHEAD = 36
"""The most that a record's framing can take. librdkafka counts that, and the broker what it really takes."""
_LEAST_RECORD_OVERHEAD, _BATCH_OVERHEAD = 9, 61
_REFRESH = 0.25


@dataclass(slots=True, eq=False)
class _Record:
    topic: str
    partition: int
    key: bytes | None
    value: bytes | None
    headers: tuple
    at_ms: int
    size: int
    on_delivery: Any
    produced_at: float
    batch: Any = None

    @property
    def bytes_in_batch(self):
        return self.size - _RECORD_OVERHEAD + _LEAST_RECORD_OVERHEAD


def _in_batches(records, most_bytes):
    """A record that is larger has a batch to itself."""
    batch, size = [], _BATCH_OVERHEAD
    for record in records:
        if batch and size + record.size > most_bytes:
            yield batch
            batch, size = [], _BATCH_OVERHEAD
        batch.append(record)
        size += record.bytes_in_batch
    yield batch


def _encoded(text):
    return text.encode() if isinstance(text, str) else text if text is None else bytes(text)


class Producer(Client):
    def __init__(self, config):
        super().__init__(config)
        self._lingering, self._unanswered, self._reports = [], {}, deque()
        self._queued_bytes = 0
        is_idempotent = config.get("enable.idempotence", "transactional.id" in config)
        self._connections = defaultdict(lambda: Connection(self, is_idempotent=is_idempotent))
        """One for each partition, as if each had its own leader."""
        self._is_send_due = False
        self._known_topics = {}
        """The number of partitions of each topic that it has written to."""
        self._sequence_gaps = set()
        """The partitions that have rejected a batch of a transaction."""
        self._id = self._epoch = self._initializing = None
        self._in_transaction, self._abortable, self._is_fenced = False, None, False
        if "transactional.id" in config:
            self._id = broker.transactional_ids[config["transactional.id"]]

    def __len__(self):
        return len(self._unanswered) + len(self._reports)

    def __bool__(self):
        return True

    def produce(
        self,
        topic,
        value=None,
        key=None,
        partition=-1,
        callback=None,
        on_delivery=None,
        timestamp=0,
        headers=None,
    ):
        if self._is_fenced:
            raise failure(KafkaError._FATAL)
        if self._id is not None and (not self._in_transaction or self._abortable):
            raise failure(KafkaError._STATE)
        if partition >= self._known_topics.get(topic, partition + 1):
            raise failure(KafkaError._UNKNOWN_PARTITION)
        key, value = _encoded(key), _encoded(value)
        pairs = headers.items() if isinstance(headers, dict) else headers or ()
        headers = tuple([(name, _encoded(content)) for name, content in pairs])
        size = _RECORD_OVERHEAD + len(key or b"") + len(value or b"")
        size += sum([len(name) + len(content or b"") + 2 for name, content in headers])
        self._make_room(size, len(value or b""))
        at_ms = timestamp or int(time.time() * 1_000)
        record = _Record(
            topic, partition, key, value, headers, at_ms, size, callback or on_delivery, scheduler.now
        )
        self._unanswered[record] = None
        self._lingering.append(record)
        self._send_after(self.config.get("linger.ms", 5) / 1_000)

    def poll(self, timeout=-1):
        if timeout:
            self._waiters.wait_for(self._reports.__len__, timeout)
        count = len(self._reports)
        while self._reports:
            record, error, entry = self._reports.popleft()
            self._queued_bytes -= len(record.value or b"")
            # The record is in a cycle with its batch, which would keep all that the callback holds.
            on_delivery, record.on_delivery = record.on_delivery, None
            if on_delivery is not None:
                on_delivery(error, _report(record, error, entry))
        return count

    def flush(self, timeout=-1):
        self._send()
        self._waiters.wait_for(lambda: not self._unanswered, timeout)
        self.poll(0)
        return len(self)

    def purge(self, blocking=True):  # noqa: ARG002 - the caller's name
        self._lingering = []
        for record in list(self._unanswered):
            self._give_up(record, KafkaError._PURGE_INFLIGHT if record.batch else KafkaError._PURGE_QUEUE)

    def init_transactions(self, timeout=-1):
        """A call after a timeout continues the first."""

        def initialize(answer):
            self._id.fence()
            self._id.timeout, epoch = (
                self.config.get("transaction.timeout.ms", 60_000) / 1_000,
                self._id.epoch,
            )
            self._id.when_idle(partial(answer, epoch))

        def initialized(epoch):
            self._epoch = epoch
            self._waiters.notify_all()

        if self._initializing is None:
            scheduler.work(6 * broker.latency())  # It connects, and finds its coordinator.
            self._initializing = self._connection.send(initialize, initialized)
        if not self._waiters.wait_for(lambda: self._epoch is not None, timeout):
            raise failure(KafkaError._TIMED_OUT, retriable=True)

    def begin_transaction(self):
        self._check_errors()
        if self._epoch is None or self._in_transaction:
            raise failure(KafkaError._STATE)
        self._in_transaction = True

    def send_offsets_to_transaction(self, positions, group_metadata, timeout=-1):
        group, identity = group_metadata
        offsets = {(at.topic, at.partition): (at.offset, at.metadata) for at in positions}
        self._check_in_transaction()
        self._call_coordinator(lambda: self._id.current() and None, timeout)  # AddOffsetsToTxn
        self._call_coordinator(
            lambda: broker.groups[group].add_offsets(self._id.current(), offsets, identity),
            timeout,
        )

    def commit_transaction(self, timeout=-1):
        self._check_in_transaction()
        if self.flush(timeout):
            raise failure(KafkaError._TIMED_OUT, retriable=True)
        self._check_errors()
        self._call_coordinator(partial(self._id.end, is_aborted=False), timeout)
        self._in_transaction = False

    def abort_transaction(self, timeout=-1):
        self._abortable = None
        self._check_in_transaction()
        for record in self._lingering:
            self._give_up(record, KafkaError._PURGE_QUEUE)
        self._lingering = []
        if self.flush(timeout):
            raise failure(KafkaError._TIMED_OUT, retriable=True)
        self._abortable = None
        self._call_coordinator(partial(self._id.end, is_aborted=True), timeout)
        self._in_transaction = False

    def _make_room(self, size, value_bytes):
        config = self.config
        if size > config.get("message.max.bytes", 1_000_000):
            raise failure(KafkaError.MSG_SIZE_TOO_LARGE)
        if 0 < config.get("queue.buffering.max.messages", 100_000) <= len(self):  # 0 is no limit
            raise BufferError("Local: Queue full")
        if self._queued_bytes + value_bytes > config.get("queue.buffering.max.kbytes", 1 << 20) << 10:
            raise BufferError("Local: Queue full")
        self._queued_bytes += value_bytes

    def _send_after(self, seconds):
        if not self._is_send_due:
            self._is_send_due = True
            self.process.call_later(seconds, self._send)

    def _send(self):
        records, self._lingering, self._is_send_due = self._lingering, [], False
        batches = defaultdict(list)
        for record in records:
            if (topic := broker.topics.get(record.topic)) is None:
                self._await_topic(record)
                continue
            count = self._known_topics[record.topic] = len(topic.partitions)
            if record.partition < 0:
                has_key = record.key is not None
                record.partition = (
                    murmur2(record.key, count) if has_key else scheduler.random.randrange(count)
                )
            batches[record.topic, record.partition].append(record)
        most_bytes = min(self.config.get(name, 1_000_000) for name in ("batch.size", "message.max.bytes"))
        for place, records in batches.items():
            for batch in _in_batches(records, most_bytes):
                self._send_batch(place, batch)

    def _await_topic(self, record):
        appears_in = self.config.get("topic.metadata.propagation.max.ms", 30_000) / 1_000
        timeout = self.config.get("message.timeout.ms", 300_000) / 1_000 or appears_in
        if scheduler.now - record.produced_at >= min(timeout, appears_in):
            is_timeout = timeout < appears_in
            self._give_up(
                record, KafkaError._MSG_TIMED_OUT if is_timeout else KafkaError.UNKNOWN_TOPIC_OR_PART
            )
            return
        if not self._lingering:
            self.process.call_later(_REFRESH, self._send)
        self._lingering.append(record)

    def _send_batch(self, place, records):
        def handle(answer):
            if self._id is None:
                answer(self._append(place, records))
            else:
                self._id.when_idle(lambda: answer(self._append(place, records)))

        delay = self.link.write_delays.get(place[0], 0.0)
        request = self._connections[place].send(handle, partial(self._answered, records), delay)
        for record in records:
            record.batch = request
        if timeout := self.config.get("message.timeout.ms", 0):
            self.process.call_later(timeout / 1_000, self._time_out, records)

    def _append(self, place, records):
        """In the broker: an entry or an error code for each record."""
        if (partition := broker.partition(*place)) is None:
            return [KafkaError.UNKNOWN_TOPIC_OR_PART] * len(records)
        if self._id is not None and self._id.epoch != self._epoch:
            return [KafkaError._FENCED] * len(records)
        transaction = None if self._id is None else self._id.current()
        if transaction is not None:
            transaction.partitions[partition] = None
        if place in self._sequence_gaps:
            self._sequence_gaps.clear()  # The abort that must follow begins a new epoch.
            return [KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER] * len(records)
        batch_bytes = _BATCH_OVERHEAD + sum([record.bytes_in_batch for record in records])
        if batch_bytes > int(partition.topic.settings["max.message.bytes"]):
            if transaction is not None:
                self._sequence_gaps.add(place)
            return [KafkaError.MSG_SIZE_TOO_LARGE] * len(records)
        results = [
            partition.append(record.key, record.value, record.headers, record.at_ms, record.size, transaction)
            for record in records
        ]
        partition.notify()
        return results

    def _answered(self, records, results):
        for record, result in zip(records, results, strict=True):
            if isinstance(result, int):
                self._fail_transaction(result)
                self._give_up(record, result)
            else:
                self._finish(record, None, result)

    def _time_out(self, records):
        for record in records:
            self._give_up(record, KafkaError._MSG_TIMED_OUT)

    def _give_up(self, record, code):
        if record.batch is not None:
            record.batch.is_abandoned = True
        self._finish(record, KafkaError(code), None)

    def _finish(self, record, error, entry):
        if self._unanswered.pop(record, True) is None:
            self._reports.append((record, error, entry))
            self._waiters.notify_all()

    def _call_coordinator(self, act, timeout):
        def handle(answer):
            self._id.when_idle(lambda: answer(act() if self._id.epoch == self._epoch else KafkaError._FENCED))

        if (code := self._call(handle, timeout)) is not None:
            self._fail_transaction(code)
            self._check_errors()

    def _fail_transaction(self, code):
        if code == KafkaError._FENCED:
            self._is_fenced = True
        elif self._id is not None:
            self._abortable = self._abortable or code

    def _check_in_transaction(self):
        self._check_errors()
        if not self._in_transaction:
            raise failure(KafkaError._STATE)

    def _check_errors(self):
        if self._is_fenced:
            raise KafkaException(KafkaError(KafkaError._FENCED, "fenced by a newer instance", fatal=True))
        if self._abortable:
            raise failure(self._abortable, txn_requires_abort=True)


def _report(record, error, entry):
    offset, timestamp = (entry.offset, entry.timestamp) if entry else (-1, (0, -1))
    latency = scheduler.now - record.produced_at
    return Message(
        record.topic, record.partition, offset, record.key, record.value, None, error, timestamp, latency
    )
