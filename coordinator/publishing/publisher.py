"""Publishes the messages of the edge in this process.

A message passes the barrier, gets its pending routes (I2) and is appended. One with RETAIN then also goes to
`tbmq.msg.retained` before it is settled (I9). Every stage keeps a connection's order, and one producer appends (I3).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial

from contracts.delayed_record import DELAYED_PREFIX
from contracts.headers import PACKET_ID, ROUTES, Headers
from contracts.link.port import FENCED, InboundMessage, Result
from contracts.link.publishing import DELAYED_QUOTA_EXCEEDED
from contracts.publish_record import packet_id_header
from contracts.record_sizes import record_bytes, room_for_routes
from contracts.will_record import WILL
from coordinator.context import CoordinatorContext
from coordinator.publishing.delaying import Delaying
from coordinator.publishing.end_offsets import EndOffsets
from coordinator.publishing.exchanges import Exchanges
from coordinator.publishing.postponed import PostponedPublishes
from coordinator.retained.writing import RetainedWriter
from coordinator.subscriptions.pending_routes import PendingRoutes, RoutesTooLargeError
from kafkaio import KafkaError, KafkaException, Message
from kafkaio.barrier import LogBarrier

Release = Callable[[list[InboundMessage]], None]

_new_tuple = tuple.__new__  # a named tuple's own constructor takes twice as long


class Publisher:
    """Runs in the event loop."""

    def __init__(
        self,
        context: CoordinatorContext,
        make_barrier: Callable[[Release], LogBarrier[InboundMessage]],
        routes: PendingRoutes,
        retained: RetainedWriter,
        delaying: Delaying,
        ends: EndOffsets,
    ) -> None:
        self._topic, self._delayed_topic = context.topics.publishes, context.topics.delayed
        self._appender, self._partition = context.appender, context.partitioner.for_producer
        self._routes, self._retained, self._delaying = routes, retained, delaying
        self._barrier = make_barrier(self._release)
        self._exchanges = Exchanges(context, delaying, ends, self._barrier.enter)
        self._postponed = PostponedPublishes(routes, self._barrier.enter)
        self._ready: deque[InboundMessage] = deque()
        self._is_full = False

    def publish(self, message: InboundMessage) -> None:
        """See `Link.publish`. The edge has validated the topic."""
        if message.exchange or message.connection_id in self._exchanges.queues:
            self._exchanges.add(message)
        else:
            self._barrier.enter(message)

    def stop(self) -> None:
        """Stop the barrier's thread. Blocks."""
        self._barrier.stop()

    def _release(self, messages: list[InboundMessage]) -> None:
        self._ready.extend(messages)
        if not self._is_full:
            self._append_ready()

    def _append_ready(self) -> None:
        ready, postponed = self._ready, self._postponed
        self._is_full = False
        while ready:
            message = ready.popleft()
            try:
                if message.connection_id in postponed.queues:
                    ready.extendleft(reversed(postponed.resume_or_add(message)))
                elif message.is_withdrawn():
                    message.settle(FENCED)
                elif message.topic[0] == "$" and message.topic.startswith(DELAYED_PREFIX):
                    self._delay(message)
                else:
                    self._append(message)
            except BufferError:
                ready.appendleft(message)
                self._is_full = True
                self._appender.when_room(self._append_ready)
                return
            except RoutesTooLargeError as error:
                postponed.add(message, error.room)
            except KafkaException as error:
                message.settle(Result(error.args[0].str()))

    def _append(self, message: InboundMessage) -> None:
        key = message.topic.encode()
        headers = with_packet_id(message) if message.exchange else message.headers
        try:
            routes = self._routes.header(message.topic, message.qos)
        except RoutesTooLargeError:  # only now is the record worth measuring
            room = room_for_routes(record_bytes(key, message.payload, headers))
            routes = self._routes.header(message.topic, message.qos, room)
        retained = None
        if message.retain:  # [MQTT-3.3.1-5], [MQTT-3.3.1-8]
            retained = [*retained_headers(headers), self._retained.read_header()]
        self._appender.append(
            self._topic,
            message.payload,
            key,
            [*headers, routes] if routes else headers,
            partial(self._appended, message, retained),
            self._partition(key),
        )

    def _appended(
        self, message: InboundMessage, retained: Headers | None, error: KafkaError | None, record: Message
    ) -> None:
        offset = record.offset()  # None for a retry that Kafka recognized as a duplicate
        result = Result() if offset is None else _new_tuple(Result, (None, record.partition(), offset))
        if retained is None and error is None and not message.exchange:
            message.settle(result)
        elif retained is None or error is not None:
            self._settle(message, result, error)
        else:
            done = partial(self._settle, message, result)
            self._retained.append(
                message.topic, message.payload, retained, result.partition, result.offset, done
            )

    def _delay(self, message: InboundMessage) -> None:
        quota = self._delaying.quota
        if not quota.has_room():
            message.settle(DELAYED_QUOTA_EXCEEDED)
            return
        key, partition, due = self._delaying.slot(message.topic)

        def appended(error: KafkaError | None, _record: Message) -> None:
            if error is not None:
                quota.cancel(key)
            self._settle(message, Result(), error)

        self._appender.append(
            self._delayed_topic, message.payload, key, [*with_packet_id(message), due], appended, partition
        )
        quota.reserve(key)

    def _settle(self, message: InboundMessage, result: Result, error: KafkaError | None) -> None:
        if error is not None:
            result = Result(error.str())
        elif message.exchange:
            self._exchanges.confirm(message)
        message.settle(result)


def with_packet_id(message: InboundMessage) -> Headers:
    """A message's headers, and the one by which QoS 2 recovery finds it if it begins an exchange."""
    return [*message.headers, packet_id_header(message.exchange)] if message.exchange else message.headers


def retained_headers(headers: Headers) -> Headers:
    """The headers that a publish shares with its retained record."""
    return [header for header in headers if header[0] not in (PACKET_ID, WILL, ROUTES)]
