"""Appends QoS 1 and 2 copies to a persistent session's log, so that a connection lost after the SUBACK loses none."""

import asyncio
import logging
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from coordinator.retained.cursor import RetainedCursor, copy_bytes
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.retained import ReadRetained, RetainedFilter
from sluicemq.contracts.persisted_record import MESSAGE_BYTES, encode_key
from sluicemq.contracts.read_ahead import RESERVED_BYTES
from sluicemq.contracts.retained_record import COPIES, RetainedRecord, encode_copy_headers
from sluicemq.contracts.retained_view import Retained
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io import KafkaError, KafkaException, Message
from sluicemq.kafka_io.appender import Appender
from sluicemq.kafka_io.records import position_of
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

# Bytes in flight, for one client and for all. Session events share the producer, and wait behind them (I24).
_CLIENT_BYTES, _TOTAL_BYTES = 1 << 20, 8 << 20
_BATCH = 100  # copies per event loop iteration


@dataclass(slots=True)
class _Job:
    """The copies of one read."""

    query: ReadRetained
    cursor: RetainedCursor
    done: Callable[[int], None]
    is_due: Callable[[Retained], bool]
    end: int = 0
    """The offset after the last durable copy."""
    pending: int = 1
    """Copies in flight, plus one until the last is appended."""


@dataclass(slots=True)
class _Queue:
    """One client's jobs. They are appended in order; none waits for the previous one to be durable."""

    jobs: deque[_Job]
    in_flight: int = 0
    """In bytes."""
    is_running: bool = False
    is_throttled: bool = False


class QueuedCopies:
    """Writes to `tbmq.msg.persisted`, or to an APPLICATION's topic."""

    def __init__(self, topics: KafkaTopics, appender: Appender, counters: Counters) -> None:
        self._topics = topics
        self._appender = appender
        self._counters = counters
        self._loop = asyncio.get_running_loop()
        self._queues: dict[str, _Queue] = {}
        self._in_flight = 0
        self._waiting: deque[_Queue] = deque()
        """Those whose next copy waits for the other clients'."""

    def add(
        self,
        query: ReadRetained,
        cursor: RetainedCursor,
        done: Callable[[int], None],
        is_due: Callable[[Retained], bool] = lambda _: True,
    ) -> None:
        """Append a cursor's copies, and stop before the first that is not due.

        Once Kafka has answered for all, call back with the offset after the last.
        """
        queue = self._queues.setdefault(query.client_id, _Queue(deque()))
        queue.jobs.append(_Job(query, cursor, done, is_due))
        if not queue.is_running:
            queue.is_running = True
            self._run(queue)

    def _run(self, queue: _Queue) -> None:
        for _ in range(_BATCH):
            if not queue.jobs:
                queue.is_running = False
                return
            if queue.in_flight >= _CLIENT_BYTES:
                queue.is_throttled = True
                return
            job = queue.jobs[0]
            if (found := job.cursor.peek()) is not None and job.is_due(found[1]):
                size = MESSAGE_BYTES + copy_bytes(found[1]) + len(found[0].filter) + len(job.query.client_id)
                if self._in_flight >= _TOTAL_BYTES and queue.in_flight + size > RESERVED_BYTES:
                    self._waiting.append(queue)
                    return
                try:
                    self._append(queue, job, size, *found)
                except BufferError:
                    self._appender.when_room(partial(self._run, queue))
                    return
                job.cursor.advance()
            elif found is not None or job.cursor.is_done:
                self._count_down(queue, queue.jobs.popleft())
            else:
                break
        self._loop.call_soon(self._run, queue)

    def _append(
        self, queue: _Queue, job: _Job, size: int, wanted: RetainedFilter, retained: Retained
    ) -> None:
        if retained.expires_at_ms is not None and retained.expires_at_ms <= epoch_ms():
            return
        message = retained.record
        if message.qos > wanted.qos:
            message = replace(message, qos=wanted.qos)
        record = RetainedRecord(message, retained.partition, retained.offset)
        headers = encode_copy_headers(record, wanted.filter, job.query.connection_id)
        client_id = job.query.client_id
        if job.query.is_application:
            topic = self._topics.application(client_id)
            key = b"%d" % (COPIES + retained.partition)
        else:
            topic = self._topics.persisted
            key = encode_key(client_id)
        try:
            self._appender.append(
                topic, retained.payload, key, headers, partial(self._written, queue, job, size)
            )
        except KafkaException as error:
            _log_rejection(client_id, error)
            return
        self._counters.retained_copies += 1
        queue.in_flight += size
        self._in_flight += size
        job.pending += 1

    def _written(
        self, queue: _Queue, job: _Job, size: int, error: KafkaError | None, message: Message
    ) -> None:
        if error is not None:
            _log_rejection(job.query.client_id, error)
        else:
            job.end = max(job.end, position_of(message)[1] + 1)
        queue.in_flight -= size
        self._in_flight -= size
        self._count_down(queue, job)
        while self._waiting and self._in_flight < _TOTAL_BYTES:
            self._run(self._waiting.popleft())
        if queue.is_throttled and queue.in_flight <= _CLIENT_BYTES // 2:
            queue.is_throttled = False
            self._run(queue)

    def _count_down(self, queue: _Queue, job: _Job) -> None:
        job.pending -= 1
        if not queue.jobs and not queue.in_flight:
            del self._queues[job.query.client_id]
        if not job.pending:
            job.done(job.end)


def _log_rejection(client_id: str, error: object) -> None:
    log.warning(
        "Cannot queue a retained message for %r: %s", client_id[:80], error, extra={"client": client_id}
    )
