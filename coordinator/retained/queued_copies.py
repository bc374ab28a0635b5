"""Appends copies of retained messages for clients whose sessions outlive their connections, as any message of theirs.

They stand in the log that the client is served from before the SUBACK goes out, so a lost connection loses none. A few
are on their way to Kafka at a time: publishes go by the same producer.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from contracts import retained_record
from contracts.kafka_topics import KafkaTopics
from contracts.persisted_record import encode_key
from contracts.retained_record import COPIES, RetainedRecord
from contracts.session_event import APPLICATION
from contracts.wall_clock import epoch_ms
from coordinator.retained.view import Retained
from edge.gateway.connections.connection import Connection
from edge.gateway.subscriptions.local import LocalSubscriptions
from edge.gateway.subscriptions.retained.order import Kind
from edge.gateway.subscriptions.retained.reading import Reading, qos_of
from edge.mqtt.states import State
from kafkaio import KafkaError, KafkaException, Message
from kafkaio.appender import Appender
from telemetry.counters import Counters

log = logging.getLogger(__name__)

_UNDER_WAY = 1_000  # copies for one connection that Kafka has not confirmed yet
_PORTION = 100  # copies in one turn of the loop


class Keeping:
    """Where copies for sessions are appended."""

    def __init__(
        self, topics: KafkaTopics, appender: Appender, local: LocalSubscriptions[Connection],
        counters: Counters,
    ) -> None:  # fmt: skip
        self.topics = topics
        self.appender = appender
        self.local = local
        self.counters = counters
        self._work: dict[Connection, _Work] = {}

    def keep(self, connection: Connection, readings: Sequence[Reading], done: Callable[[], None]) -> None:
        """Append the copies at QoS 1 and 2 of some filters; call back when Kafka has all, or the connection is over."""
        work = self._work.get(connection)
        if work is None:
            work = self._work[connection] = _Work(self, connection, partial(self._work.pop, connection))
        work.add(_Request(deque(readings), done))

    def append(
        self, connection: Connection, reading: Reading, retained: Retained,
        durable: Callable[[KafkaError | None, Message | None], None],
    ) -> bool:  # fmt: skip
        """Append a copy, unless there is none to append; returns whether `durable` will be called.

        Raises:
            BufferError: As the appender.
        """
        subscription = self.local.holders(reading.filter).get(connection)
        if subscription is None:
            return False
        if not qos_of(retained, subscription, connection.client_id) or _has_expired(retained):
            return False
        record = RetainedRecord(retained.record, retained.partition, retained.offset)
        headers = retained_record.encode_copy_headers(
            record, reading.filter, is_new=reading.kind is not Kind.AGAIN
        )
        topic, key = self.topics.persisted, encode_key(connection.client_id)
        if connection.handle is not None and connection.handle.client_type == APPLICATION:
            topic = self.topics.application(connection.client_id)
            key = b"%d" % (COPIES + retained.partition)
        try:
            self.appender.append(topic, retained.record.payload, key, headers, durable)
        except (
            KafkaException
        ) as error:  # what was retained once fits here as well; whoever changed the topic knows
            log.warning(
                "a retained message was not kept for %r: %s", connection.client_id[:80], error,
                extra={"client": connection.client_id},
            )  # fmt: skip
            return False
        self.counters.retained_copies += 1
        return True


@dataclass(slots=True)
class _Request:
    """The copies of one SUBSCRIBE."""

    readings: deque[Reading]
    done: Callable[[], None]
    pending: int = 1
    """Copies in flight, plus one until the last is appended."""


class _Work:
    """One connection's requests. They are appended in order; none waits for the previous one to be durable."""

    def __init__(self, keeping: Keeping, connection: Connection, on_idle: Callable[[], object]) -> None:
        self._keeping = keeping
        self._connection = connection
        self._on_idle = on_idle
        self._loop = asyncio.get_running_loop()
        self._requests: deque[_Request] = deque()
        self._next: Retained | None = None
        self._under_way = 0
        self._is_appending = self._is_held = False

    def add(self, request: _Request) -> None:
        self._requests.append(request)
        if not self._is_appending:
            self._is_appending = True
            self._go_on()

    def _go_on(self) -> None:
        for _ in range(_PORTION):
            if not self._requests:
                self._is_appending = False
                return
            if not self._requests[0].readings or self._connection.core.state is not State.CONNECTED:
                self._next = None
                self._count_down(self._requests.popleft())
                continue
            if self._under_way >= _UNDER_WAY:
                self._is_held = True
                return
            try:
                if not self._append_next(self._requests[0]):
                    break
            except BufferError:
                self._keeping.appender.when_room(self._go_on)
                return
        self._loop.call_soon(self._go_on)

    def _append_next(self, request: _Request) -> bool:
        reading = request.readings[0]
        if self._next is None:
            try:
                self._next = next(reading.found)
            except StopIteration:
                request.readings.popleft()
                return True
            if self._next is None:
                return False
        if self._keeping.append(self._connection, reading, self._next, partial(self._durable, request)):
            self._under_way += 1
            request.pending += 1
        self._next = None
        return True

    def _durable(self, request: _Request, error: KafkaError | None, _: Message | None) -> None:
        if error is not None:
            client_id = self._connection.client_id
            log.warning(
                "a retained message was not kept for %r: %s",
                client_id[:80],
                error,
                extra={"client": client_id},
            )
        self._under_way -= 1
        self._count_down(request)
        if self._is_held and self._under_way <= _UNDER_WAY // 2:
            self._is_held = False
            self._go_on()

    def _count_down(self, request: _Request) -> None:
        request.pending -= 1
        if not self._requests and not self._under_way:
            self._on_idle()
        if not request.pending:
            request.done()


def _has_expired(retained: Retained) -> bool:
    return retained.expires_at_ms is not None and retained.expires_at_ms <= epoch_ms()
