"""Publishes the messages of the edge in this process.

A message passes the barrier, gets its pending routes (I2) and is appended.

Two kinds need a second record, and a crash must not leave one without the other: a message with RETAIN (I9), and QoS 2
of a persistent session (I5). They go to the `FencedWriter`, which has its own producer. To keep its connection's order
(I3), such a message waits for that connection's appends, and later messages follow it until all are committed.
"""

import asyncio
import time
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial

from coordinator.allowance import StillLoadingError
from coordinator.context import CoordinatorContext
from coordinator.publishing.decision import PublishDecision
from coordinator.publishing.delayed_publisher import DelayedSlot
from coordinator.publishing.fenced_writer import FencedWriter
from coordinator.publishing.quota_waits import QuotaWaits
from coordinator.publishing.records import Prepared, PublishRecords
from coordinator.subscriptions.pending_routes import PendingRoutes, RoutesTooLargeError
from coordinator.subscriptions.route_headers import Header, MakeRoom
from sluicemq.contracts.link.port import FENCED, InboundMessage, Result
from sluicemq.contracts.record_sizes import room_for_routes
from sluicemq.kafka_io import KafkaError, KafkaException, Message
from sluicemq.kafka_io.barrier import LogBarrier
from sluicemq.kafka_io.batching import EXCHANGE_PAUSES
from sluicemq.telemetry.background import watched

Release = Callable[[list[InboundMessage]], None]

_AT_ONCE = 1_000  # messages per loop iteration; the wills of a whole node can pass the barrier together
_STALL_SECONDS = 2.0  # at the barrier; no node is declared lost sooner
_new_tuple = tuple.__new__  # a named tuple's own constructor takes twice as long


class Publisher:
    """Runs in the event loop."""

    def __init__(
        self,
        context: CoordinatorContext,
        make_barrier: Callable[[Release], LogBarrier[InboundMessage]],
        routes: PendingRoutes,
        make_room: MakeRoom,
        decision: PublishDecision,
        fenced: FencedWriter,
    ) -> None:
        self._appender = context.publish_appender
        self._records = PublishRecords(context.topics, context.partitioner)
        self._routes = routes
        self._round_trip = context.round_trip
        self._make_room = make_room
        self._decision = decision
        self._barrier = make_barrier(self._release)
        self._fenced = fenced
        # By connection id: how many messages each producer has, and which ones wait for the appends.
        self._appending: dict[str, int] = {}
        self._committing: dict[str, int] = {}
        self._held: dict[str, list[Prepared]] = {}
        self._quota_waits = QuotaWaits(self._resume)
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
        if self._is_waiting:
            return
        # The round trip must not extend this limit, because the answers that end a stall raise its measurement.
        if time.monotonic() - self._barrier.asked_at > _STALL_SECONDS:
            self._is_waiting = True
            watched(asyncio.create_task(self._append_after_stall()))
        else:
            self._append_ready()

    async def _append_after_stall(self) -> None:
        """Clients may have moved and published newer messages (I3), and the edge may not have read that yet."""
        await self._fenced.refresh(self._round_trip.limit(_STALL_SECONDS))
        self._append_ready()

    def _resume(self, messages: list[InboundMessage]) -> None:
        """They have passed the barrier already, and precede their connections' other messages."""
        self._ready.extendleft(reversed(messages))
        if not self._is_waiting:
            self._append_ready()

    def _append_ready(self) -> None:
        ready = self._ready
        awaiting_quota = self._quota_waits.connections
        appending = self._appending
        committing = self._committing
        superseded = self._fenced.superseded
        adds_headers = self._routes.adds_headers
        self._is_waiting = False
        for _ in range(_AT_ONCE):
            if not ready:
                return
            message = ready.popleft()
            connection_id = message.connection_id
            needs_transaction = message.exchange or connection_id in committing
            try:
                if connection_id in awaiting_quota:
                    self._quota_waits.add(message)
                elif message.is_withdrawn() or connection_id in superseded:
                    message.settle(FENCED)
                elif adds_headers or needs_transaction or message.retain or message.topic[0] == "$":
                    self._write(message, needs_transaction=bool(needs_transaction))
                else:  # there is nothing to decide
                    self._append(message)
                    appending[connection_id] = appending.get(connection_id, 0) + 1
            except (BufferError, RoutesTooLargeError) as error:
                ready.appendleft(message)
                self._is_waiting = True
                if isinstance(error, BufferError):
                    self._appender.when_room(self._append_ready)
                else:
                    self._make_room([(message.topic, message.qos, False)], self._append_ready)
                return
            except StillLoadingError as error:
                self._quota_waits.begin(message, error.allowance)
            except KafkaException as error:
                message.settle(Result(error.args[0].str()))
        self._is_waiting = True
        asyncio.get_running_loop().call_soon(self._append_ready)

    def _write(self, message: InboundMessage, *, needs_transaction: bool) -> None:
        try:
            routes = self._routes.header(message.topic, message.qos)
        except RoutesTooLargeError:  # only now is the record worth measuring
            routes = self._routes.header(message.topic, message.qos, room_for_routes(message.record_bytes))
        outcome = self._decision.decide(message, routes, self._routes.version(message.qos), can_wait=True)
        if not isinstance(outcome, Prepared):
            message.settle(outcome)
        elif needs_transaction or outcome.accepted:
            self._commit(outcome)
        else:
            if outcome.slot is None:
                self._append(message, routes, outcome.version)
            else:
                self._delay(message, outcome.slot)
            self._appending[message.connection_id] = self._appending.get(message.connection_id, 0) + 1

    # without a transaction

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

    def _delay(self, message: InboundMessage, slot: DelayedSlot) -> None:
        topic, key, headers, partition = self._records.of(message, None, slot)

        def appended(error: KafkaError | None, _record: Message) -> None:
            if error is not None:
                self._decision.delayed_quota.cancel(key)
            self._settle(message, Result(), error)

        # It has its room in the quota, so a full queue must not have it decided again.
        self._appender.enqueue(topic, message.payload, key, headers, appended, partition)

    def _settle(self, message: InboundMessage, result: Result, error: KafkaError | None) -> None:
        connection_id = message.connection_id
        if left := self._appending.pop(connection_id) - 1:
            self._appending[connection_id] = left
        elif connection_id in self._held:
            self._write_held(connection_id)
        message.settle(result if error is None else Result(error.str()))

    # in a transaction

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
            self._decision.delayed_quota.cancel(prepared.slot.key)
        message.settle(result)
