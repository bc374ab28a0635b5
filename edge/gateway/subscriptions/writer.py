"""Writes subscription changes to `tbmq.client.subscriptions` and to the session's owner."""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence

from contracts import subscription_record
from contracts.kafka_topics import subscription_partition
from contracts.session_event import APPLICATION, SessionEvent, Subscribed, Subscription, Unsubscribed
from contracts.subscription_record import APPLICATION_KIND, DEVICE_KIND, NODE_KIND
from contracts.topics import is_exclusive
from coordinator.sessions.answers import portions_of
from coordinator.shares.memberships import record_of
from edge.gateway.connections.connection import Connection
from edge.gateway.connections.pending_records import PendingRecords
from kafkaio import KafkaError, Message
from kafkaio.appender import Appender, Durable

log = logging.getLogger(__name__)

SendEvent = Callable[[str, SessionEvent, Durable], None]
"""Appends an event for the owner of a client id."""


def log_rejection(error: KafkaError | None, _: Message) -> None:
    """The delivery callback of a record that nobody waits for."""
    if error is not None:
        log.warning("Kafka rejected a subscription record: %s", error)


def kind_of(connection: Connection) -> str:
    """The `kind` of a connection's subscription records."""
    handle = connection.handle
    if handle is None or not handle.is_persistent:
        return NODE_KIND
    return APPLICATION_KIND if handle.client_type == APPLICATION else DEVICE_KIND


class PendingWrites:
    """Calls back when a group of writes has finished. Call `done` once after starting the last one."""

    __slots__ = ("_finished", "_left")

    def __init__(self, finished: Callable[[], None]) -> None:
        self._finished = finished
        self._left = 1

    def expect(self, report: Durable | None = None) -> Durable:
        """The delivery callback for one more record; it passes the outcome on to `report`."""
        self._left += 1

        def durable(error: KafkaError | None, message: Message) -> None:
            log_rejection(error, message)
            if report is not None:
                report(error, message)
            self.done()

        return durable

    def add(self) -> Callable[[], None]:
        """The callback for one more operation that is not a record."""
        self._left += 1
        return self.done

    def done(self) -> None:
        """Count one operation as finished."""
        self._left -= 1
        if not self._left:
            self._finished()


class SubscriptionWriter:
    """Appends records, and tracks which clients have any in flight."""

    def __init__(self, topic: str, partitions: int, node: str, appender: Appender, send: SendEvent) -> None:
        self._topic, self._partitions, self._node = topic, partitions, node
        self._appender = appender
        self._send = send
        self._in_flight = PendingRecords()

    def put(
        self,
        connection: Connection,
        subscription: Subscription,
        durable: Durable = log_rejection,
        *,
        online: bool = True,
    ) -> None:
        """Write a subscription's record."""
        client_id = connection.client_id
        record = record_of(client_id, self._node, subscription, kind_of(connection), online=online)
        self._append(client_id, subscription.filter, subscription_record.encode_value(record), durable)

    def delete(self, client_id: str, filter: str, durable: Durable = log_rejection) -> None:
        """Write a subscription's tombstone."""
        self._append(client_id, filter, None, durable)

    def report_added(
        self, connection: Connection, added: Sequence[Subscription], expect: Callable[[], Durable]
    ) -> None:
        """Notify a persistent session's owner; `expect` supplies the callback of each event."""
        handle = connection.handle
        if handle is not None and handle.is_persistent:
            for portion in portions_of(tuple(added)):
                self._send(handle.client_id, Subscribed(self._node, handle.id, portion), expect())

    def report_removed(
        self, connection: Connection, removed: Sequence[str], expect: Callable[[], Durable]
    ) -> None:
        """The same for one batch of removed filters. The owner also tracks a clean session's exclusive filters."""
        handle = connection.handle
        if removed and handle is not None and (handle.is_persistent or any(map(is_exclusive, removed))):
            self._send(handle.client_id, Unsubscribed(self._node, handle.id, tuple(removed)), expect())

    def when_written(self, client_id: str, written: Callable[[], None]) -> None:
        """Call back once none of a client's subscription records is in flight."""
        self._in_flight.when_none(client_id, written)

    def _append(self, client_id: str, filter: str, value: bytes | None, durable: Durable) -> None:
        key = subscription_record.encode_key(client_id, filter)
        partition = subscription_partition(filter, self._partitions)
        durable = self._in_flight.begin(client_id, durable)
        self._appender.enqueue(self._topic, value, key, [], durable, partition)
