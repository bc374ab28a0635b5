"""Publishes the messages of the edge in this process.

A message passes the barrier, gets its pending routes (I2) and is appended.

Two kinds need a second record, and a crash must not leave one without the other: a message with RETAIN (I9), and QoS 2
of a persistent session (I5). They go to the `FencedWriter`, which has its own producer. To keep its connection's order
(I3), such a message waits for that connection's appends, and later messages follow it until all are committed.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial

from coordinator.allowance import StillLoadingError
from coordinator.context import CoordinatorContext
from coordinator.publishing.delayed_publisher import DelayedPublisher
from coordinator.publishing.delayed_quota import delayed_bytes
from coordinator.publishing.fenced_writer import FencedWriter
from coordinator.publishing.postponed import PostponedPublishes
from coordinator.publishing.records import Prepared, PublishRecords, without_routes
from coordinator.retained.quota import RetainedQuota
from coordinator.subscriptions.pending_routes import PendingRoutes, RoutesTooLargeError
from coordinator.subscriptions.route_headers import Header
from sluicemq.contracts.link.port import FENCED, InboundMessage, Result
from sluicemq.contracts.link.publishing import DELAYED_QUOTA_EXCEEDED, RETAINED_QUOTA_EXCEEDED
from sluicemq.contracts.record_sizes import MIN_ROUTES_ROOM, record_bytes, room_for_routes
from sluicemq.formats.topics import DELAYED_PREFIX
from sluicemq.kafka_io import KafkaError, KafkaException, Message
from sluicemq.kafka_io.barrier import LogBarrier
from sluicemq.kafka_io.batching import EXCHANGE_PAUSES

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
        subscriptions_read: Callable[[], Header],
        retained_quota: RetainedQuota,
        delaying: DelayedPublisher,
        fenced: FencedWriter,
    ) -> None:
        """`subscriptions_read` returns that header for a retained message that is published now."""
        self._appender = context.publish_appender
        self._records = PublishRecords(context.topics, context.partitioner)
        self._routes = routes
        self._delaying = delaying
        self._subscriptions_read = subscriptions_read
        self._barrier = make_barrier(self._release)
        self._fenced = fenced
        self._retained_quota = retained_quota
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
        ready = self._ready
        postponed = self._postponed
        appending = self._appending
        committing = self._committing
        superseded = self._fenced.superseded
        self._is_waiting = False
        append = self._append_with_routes if self._routes.adds_headers else self._append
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
                elif message.exchange or (message.retain and not is_delayed) or connection_id in committing:
                    self._commit(self._prepare(message, is_delayed=is_delayed))
                else:
                    (self._delay if is_delayed else append)(message)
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
            self._postponed.wait_for_router(message, partial(self._is_routable, message))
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

    def _with_routes(self, message: InboundMessage, room: int = MIN_ROUTES_ROOM) -> Prepared:
        """Raises `RoutesTooLargeError` if the message has to wait."""
        try:
            routes = self._routes.header(message.topic, message.qos, room)
        except RoutesTooLargeError as error:  # only now is the record worth measuring
            size = record_bytes(message.topic.encode(), message.payload, message.headers)
            if room < room_for_routes(size):
                return self._with_routes(message, room_for_routes(size))
            if message.waiting_since is None:
                raise
            if not error.may_omit_routes(message.waiting_since, is_retained=message.retain):
                raise
            return without_routes(message, message.waiting_since)
        read = self._subscriptions_read() if message.retain else None
        return _new_tuple(Prepared, (message, routes, read, None, self._routes.version(message.qos)))

    def _is_routable(self, message: InboundMessage) -> bool:
        try:
            self._with_routes(message)
        except RoutesTooLargeError:
            return False
        return True

    # without a transaction

    def _append_with_routes(self, message: InboundMessage) -> None:
        prepared = self._with_routes(message)
        self._append(message, prepared.routes, prepared.version)

    def _append(
        self, message: InboundMessage, routes: Header | None = None, version: Sequence[Header] = ()
    ) -> None:
        topic, key, headers, partition = self._records.of(message, routes, None, version)
        self._appender.append(
            topic, message.payload, key, headers, partial(self._appended, message), partition
        )

    def _appended(self, message: InboundMessage, error: KafkaError | None, record: Message) -> None:
        offset = record.offset()  # None for a retry that Kafka recognized as a duplicate
        result = Result() if offset is None else _new_tuple(Result, (None, record.partition(), offset))
        self._settle(message, result, error)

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
        prepared = self._with_routes(message)
        if message.retain and not self._reserve_retained(message):  # [MQTT-3.3.1-5], [MQTT-3.3.1-8]
            return prepared._replace(subscriptions_read=None)
        return prepared

    def _commit(self, prepared: Prepared) -> None:
        connection_id = prepared.message.connection_id
        # The node's own `$SYS` events need no order with its values, so they do not follow.
        if not connection_id:
            self._fenced.write(connection_id, prepared, prepared.message.settle)
            return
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
