"""Writes subscription changes to `tbmq.client.subscriptions` and to the session's owner."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.pending_records import PendingRecords
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.subscriptions.crowds import Crowds, crowd_joined
from edge.gateway.subscriptions.work_queue import slices
from edge.mqtt.states import State
from sluicemq.contracts import subscription_record
from sluicemq.contracts.link.port import FENCED, Done, Link, Log, Result, call_each
from sluicemq.contracts.link.subscriptions import checksum_of
from sluicemq.contracts.session_event import (
    APPLICATION,
    GroupsWritten,
    SessionEvent,
    Subscribed,
    Subscription,
    Unsubscribed,
)
from sluicemq.contracts.session_subscriptions import portions_of, record_of
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_record import APPLICATION_KIND, CLAIM_KIND, DEVICE_KIND, NODE_KIND
from sluicemq.formats.topics import is_exclusive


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

    def expect(self, report: Done | None = None) -> Done:
        """The callback for one more record; it passes the result on to `report`."""
        self._left += 1

        def written(result: Result) -> None:
            if report is not None:
                report(result)
            self.done()

        return written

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

    def __init__(self, node: str, link: Link, events: SessionEvents) -> None:
        self._node = node
        self._link = link
        self._events = events
        self._in_flight = PendingRecords()
        self.crowds = Crowds(link)
        """It counts every record, also of those who do not wait for room."""
        self.ends: list[int] = []
        """By partition of the subscription log, the offset after this node's last durable record."""
        self._awaiting_history: dict[Connection, list[Callable[[], None]]] = {}

    def put(
        self,
        connection: Connection,
        subscription: Subscription,
        done: Done | None = None,
        *,
        online: bool = True,
    ) -> None:
        """Write a subscription's record."""
        value = self._value(connection, subscription, online)
        filter = subscription.filter
        if crowd := crowd_joined(filter, subscription.qos, is_persistent=kind_of(connection) != NODE_KIND):
            counted = self.crowds.add(crowd, len(connection.client_id) + len(filter))
            done = partial(call_each, [counted, done])
        self._append(connection, filter, value, done)

    def claim_group(self, connection: Connection, group: str, done: Done) -> None:
        """Write the claim that precedes a shared subscription's record."""
        record = record_of(connection.client_id, self._node, Subscription(group), kind_of(connection))
        self._append(
            connection, group, subscription_record.encode_value(replace(record, kind=CLAIM_KIND)), done
        )

    def checksum(self, connection: Connection, subscription: Subscription) -> int:
        """The checksum of the value that `put` would write."""
        return checksum_of(self._value(connection, subscription, True))

    def delete(self, connection: Connection, filter: str, done: Done | None = None) -> None:
        """Write a subscription's tombstone."""
        self._append(connection, filter, None, done)

    def report_added(
        self, connection: Connection, added: Sequence[Subscription], expect: Callable[[], Done]
    ) -> None:
        """Notify a persistent session's owner; `expect` supplies the callback of each event."""
        if kind_of(connection) != NODE_KIND:
            for portion in portions_of(tuple(added)):
                self._report(connection, Subscribed(self._node, connection.id, portion), expect())

    def report_history(self, connection: Connection, done: Callable[[], None] = lambda: None) -> None:
        """Give the owner a session's history, in case this node is lost. A connection's end brings it anyway."""
        if connection in self._awaiting_history:  # each event has all of it, so one at a time will do
            self._awaiting_history[connection].append(done)
        else:
            self._send_history(connection, [done])

    def report_claim(self, connection: Connection, claim: Subscription, done: Done) -> None:
        """Notify the owner of an exclusive filter or a share group, which it tracks even for a clean session."""
        self._report(connection, Subscribed(self._node, connection.id, (claim,)), done)

    def report_removed(
        self, connection: Connection, removed: Sequence[str], expect: Callable[[], Done]
    ) -> None:
        """Notify the owner of one batch of removed filters, if it tracks any of them."""
        is_tracked = any(is_exclusive(filter) or is_group(filter) for filter in removed)
        if removed and (kind_of(connection) != NODE_KIND or is_tracked):
            self._report(connection, Unsubscribed(self._node, connection.id, tuple(removed)), expect())

    def report_groups(self, connection: Connection, groups: Sequence[str]) -> None:
        """Let the owner undo a persistent member's late records. Those of a remote edge are fenced instead."""
        for span in () if self._link.is_remote else slices(groups):
            self._report(connection, GroupsWritten(connection.id, tuple(groups[span])), lambda _: None)

    def when_written(self, client_id: str, written: Callable[[], None]) -> None:
        """Call back once none of a client's subscription records is in flight."""
        self._in_flight.when_none(client_id, written)

    def _value(self, connection: Connection, subscription: Subscription, online: bool) -> bytes:
        kind = kind_of(connection)
        handle = connection.handle
        queue = handle.clean_queue if handle and kind == NODE_KIND and is_group(subscription.filter) else None
        record = record_of(connection.client_id, self._node, subscription, kind, online=online, queue=queue)
        return subscription_record.encode_value(record)

    def _send_history(self, connection: Connection, callbacks: list[Callable[[], None]]) -> None:
        def written(_: Result) -> None:
            if later := self._awaiting_history.pop(connection):
                self._send_history(connection, later)
            for callback in callbacks:
                callback()

        self._awaiting_history[connection] = []
        if connection.history is None or connection.core.state is State.CLOSED:
            written(Result())
        else:
            self._report(
                connection, Subscribed(self._node, connection.id, (), connection.history.stored()), written
            )

    def _report(self, connection: Connection, event: SessionEvent, done: Done) -> None:
        self._events.send(connection.client_id, event, partial(_written, connection, done))

    def _append(self, connection: Connection, filter: str, value: bytes | None, done: Done | None) -> None:
        key = subscription_record.encode_key(connection.client_id, filter)
        done = self._in_flight.begin(connection.client_id, partial(self._appended, connection, done))
        granted_at_ms = connection.handle.granted_at_ms if connection.handle else 0
        headers = subscription_record.encode_headers(granted_at_ms) if granted_at_ms else ()
        self._link.append(Log.SUBSCRIPTIONS, key, value, headers, done, connection_id=connection.id)

    def _appended(self, connection: Connection, done: Done | None, result: Result) -> None:
        if result.offset >= 0:
            self.ends += [0] * (result.partition + 1 - len(self.ends))
            self.ends[result.partition] = max(self.ends[result.partition], result.offset + 1)
        _written(connection, done, result)


def _written(connection: Connection, done: Done | None, result: Result) -> None:
    if result == FENCED:  # it may overtake the request to disconnect
        connection.is_fenced = True
    if done is not None:
        done(result)
