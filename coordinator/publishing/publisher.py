"""Publishes the messages of the edge in this process.

A message passes the barrier, gets its pending routes (I2) and is appended. One with RETAIN then also goes to
`tbmq.msg.retained` before it is settled (I9).

QoS 2 of a persistent session goes to the `FencedWriter` instead, which has its own producer. To keep its
connection's order (I3), it waits for that connection's appends, and later messages follow it until all are committed.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from functools import partial

from contracts.link.port import FENCED, InboundMessage, Result
from contracts.link.publishing import DELAYED_QUOTA_EXCEEDED, RETAINED_QUOTA_EXCEEDED
from contracts.record_sizes import record_bytes, room_for_routes
from coordinator.allowance import StillLoadingError
from coordinator.context import CoordinatorContext
from coordinator.publishing.delayed_publisher import DelayedPublisher
from coordinator.publishing.delayed_quota import delayed_bytes
from coordinator.publishing.fenced_writer import FencedWriter
from coordinator.publishing.postponed import PostponedPublishes
from coordinator.publishing.records import Prepared, PublishRecords, retained_headers
from coordinator.retained.quota import RetainedQuota
from coordinator.retained.writing import RetainedWriter
from coordinator.subscriptions.pending_routes import PendingRoutes, RoutesTooLargeError
from coordinator.subscriptions.route_headers import Header
from kafkaio import KafkaError, KafkaException, Message
from kafkaio.barrier import LogBarrier
from kafkaio.batching import EXCHANGE_PAUSES
from sluicemq.formats.headers import Headers
from sluicemq.formats.topics import DELAYED_PREFIX

Release = Callable[[list[InboundMessage]], None]

_AT_ONCE = 1_000  # messages per loop iteration; the wills of a whole node can pass the barrier together
_new_tuple = tuple.__new__  # a named tuple's own constructor takes twice as long


class _NoRoomError(Exception):
    """The quota of retained messages rejects the message."""


class Publisher:
    """Runs in the event loop."""

    def __init__(
        self,
        context: CoordinatorContext,
        make_barrier: Callable[[Release], LogBarrier[InboundMessage]],
        routes: PendingRoutes,
        retained: RetainedWriter,
        retained_quota: RetainedQuota,
        delaying: DelayedPublisher,
        fenced: FencedWriter,
    ) -> None:
        self._appender = context.publish_appender
        self._records = PublishRecords(context.topics, context.partitioner)
        self._routes, self._retained, self._delaying = routes, retained, delaying
        self._barrier = make_barrier(self._release)
        self._fenced, self._retained_quota = fenced, retained_quota
        # By connection id: how many messages each producer has, and which ones wait for the appends.
        self._appending: dict[str, int] = {}
        self._committing: dict[str, int] = {}
        self._held: dict[str, list[Prepared]] = {}
        self._postponed = PostponedPublishes(routes, self._barrier.enter)
        self._ready: deque[InboundMessage] = deque()
        self._is_waiting = False

    def publish(self, message: InboundMessage) -> None:
        """See `Link.publish`. The edge has validated the topic."""
        self._barrier.enter(message, message.connection_id, EXCHANGE_PAUSES if message.exchange else 1)

    def stop(self) -> None:
        """Stop the barrier."""
        self._barrier.stop()

    def _release(self, messages: list[InboundMessage]) -> None:
        self._ready.extend(messages)
        if not self._is_waiting:
            self._append_ready()

    def _append_ready(self) -> None:
        ready, postponed = self._ready, self._postponed
        appending, committing, superseded = self._appending, self._committing, self._fenced.superseded
        self._is_waiting = False
        for _ in range(_AT_ONCE):
            if not ready:
                return
            message = ready.popleft()
            connection_id = message.connection_id
            is_delayed = message.topic[0] == "$" and message.topic.startswith(DELAYED_PREFIX)
            try:
                if connection_id in postponed.queues:
                    ready.extendleft(reversed(postponed.resume_or_add(message)))
                elif message.is_withdrawn() or connection_id in superseded:
                    message.settle(FENCED)
                elif is_delayed and not self._delaying.quota.admits(message):
                    message.settle(DELAYED_QUOTA_EXCEEDED)
                elif message.exchange or connection_id in committing:
                    self._commit(self._prepare(message, is_delayed=is_delayed))
                else:
                    (self._delay if is_delayed else self._append)(message)
                    appending[connection_id] = appending.get(connection_id, 0) + 1
            except BufferError:
                ready.appendleft(message)
                self._is_waiting = True
                self._appender.when_room(self._append_ready)
                return
            except (RoutesTooLargeError, StillLoadingError, _NoRoomError, KafkaException) as error:
                self._postpone_or_reject(message, error)
        self._is_waiting = True
        asyncio.get_running_loop().call_soon(self._append_ready)

    def _postpone_or_reject(self, message: InboundMessage, error: Exception) -> None:
        if isinstance(error, RoutesTooLargeError):
            self._postponed.wait_for_router(message, error.room)
        elif isinstance(error, StillLoadingError):
            self._postponed.wait_for_quota(message, error.allowance)
        elif isinstance(error, _NoRoomError):
            message.settle(RETAINED_QUOTA_EXCEEDED)
        else:
            message.settle(Result(error.args[0].str()))

    def _reserve_retained(self, message: InboundMessage) -> bool:
        """Whether the message keeps its RETAIN flag; raises `_NoRoomError` or `StillLoadingError`."""
        if not self._retained_quota.admit(message, can_wait=True):
            raise _NoRoomError
        return message.retain

    def _routes_header(self, message: InboundMessage) -> Header | None:
        try:
            return self._routes.header(message.topic, message.qos)
        except RoutesTooLargeError:  # only now is the record worth measuring
            room = room_for_routes(record_bytes(message.topic.encode(), message.payload, message.headers))
            return self._routes.header(message.topic, message.qos, room)

    # without a transaction

    def _append(self, message: InboundMessage) -> None:
        routes, version = self._routes_header(message), self._routes.version(message.qos)
        retained = None
        if message.retain and self._reserve_retained(message):  # [MQTT-3.3.1-5], [MQTT-3.3.1-8]
            retained = retained_headers(message.headers, self._retained.read_header())
        topic, key, headers, partition = self._records.of(message, routes, None, version)
        appended = partial(self._appended, message, retained)
        self._appender.append(topic, message.payload, key, headers, appended, partition)

    def _appended(
        self, message: InboundMessage, retained: Headers | None, error: KafkaError | None, record: Message
    ) -> None:
        offset = record.offset()  # None for a retry that Kafka recognized as a duplicate
        result = Result() if offset is None else _new_tuple(Result, (None, record.partition(), offset))
        if retained is None or error is not None:
            self._settle(message, result, error)
        else:
            done = partial(self._settle, message, result)
            self._retained.append(
                message.topic, message.payload, retained, result.partition, result.offset, done
            )

    def _delay(self, message: InboundMessage) -> None:
        quota = self._delaying.quota
        topic, key, headers, partition = self._records.of(message, None, self._delaying.slot(message.topic))

        def appended(error: KafkaError | None, _record: Message) -> None:
            if error is not None:
                quota.cancel(key)
            self._settle(message, Result(), error)

        self._appender.append(topic, message.payload, key, headers, appended, partition)
        quota.reserve(key, delayed_bytes(message))

    def _settle(self, message: InboundMessage, result: Result, error: KafkaError | None) -> None:
        connection_id = message.connection_id
        if left := self._appending.pop(connection_id) - 1:
            self._appending[connection_id] = left
        elif connection_id in self._held:
            self._write_held(connection_id)
        message.settle(result if error is None else Result(error.str()))

    # in a transaction

    def _prepare(self, message: InboundMessage, *, is_delayed: bool) -> Prepared:
        if is_delayed:
            slot = self._delaying.slot(message.topic)
            self._delaying.quota.reserve(slot.key, delayed_bytes(message))
            return Prepared(message, slot=slot)
        routes = self._routes_header(message)
        read = self._retained.read_header() if message.retain and self._reserve_retained(message) else None
        return Prepared(message, routes, read, version=self._routes.version(message.qos))

    def _commit(self, prepared: Prepared) -> None:
        connection_id = prepared.message.connection_id
        self._committing[connection_id] = self._committing.get(connection_id, 0) + 1
        self._held.setdefault(connection_id, []).append(prepared)
        if connection_id not in self._appending:
            self._write_held(connection_id)

    def _write_held(self, connection_id: str) -> None:
        for prepared in self._held.pop(connection_id):
            self._fenced.write(connection_id, prepared, partial(self._committed, prepared))

    def _committed(self, prepared: Prepared, result: Result) -> None:
        message = prepared.message
        if left := self._committing.pop(message.connection_id) - 1:
            self._committing[message.connection_id] = left
        if prepared.slot is not None and result.error is not None:
            self._delaying.quota.cancel(prepared.slot.key)
        message.settle(result)
