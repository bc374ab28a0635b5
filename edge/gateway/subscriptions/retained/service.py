"""The edge's part of retained messages, and the order of SUBACKs and UNSUBACKs.

Once its subscriptions are durable, a SUBSCRIBE opens one read at the coordinator. The first page releases the SUBACK,
and the copies follow it. The client's later packets and SUBACKs wait for the last copy (I15).
"""

from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial
from weakref import WeakValueDictionary

from msgspec.structs import replace

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.held_messages import HeldMessages
from edge.gateway.matching.local import LocalSubscriptions
from edge.gateway.subscriptions.retained.catch_up import CatchUp, Watch
from edge.gateway.subscriptions.retained.copies import Copies
from edge.gateway.subscriptions.retained.order import LiveOrder
from edge.gateway.subscriptions.retained.reading import FilterLookup, Holder, Paging, Reading, release_held
from edge.gateway.subscriptions.retained.received import received_by
from edge.gateway.subscriptions.retained.successors import Successors
from edge.mqtt import packets
from edge.mqtt.reason_codes import FAILURE
from edge.mqtt.states import State
from sluicemq.contracts.link.port import Link, Result
from sluicemq.contracts.link.retained import (
    CancelRetainedRead,
    PrepareRetainedRead,
    ReadRetained,
    RetainedFilter,
    RetainedPage,
)
from sluicemq.contracts.session_event import APPLICATION, SentValue
from sluicemq.contracts.shared_record import is_group
from sluicemq.telemetry.counters import Counters

_ONLY_IF_NEW, _NEVER = 1, 2
"""Retain Handling: 0 is always (section 3.8.3.1)."""
_UNKNOWN_POSITION = (0, 1 << 62)
"""If Kafka reports no offset for a subscription, any publish may have missed it."""


@dataclass(slots=True, eq=False)
class PendingPacket:
    """A SUBSCRIBE or UNSUBSCRIBE, or a part of a large one, that is not acknowledged yet."""

    connection: Connection
    lookups: list[FilterLookup] = field(default_factory=list)
    acknowledge: Callable[[], None] | None = None
    """Set once its records are durable."""
    read_id: int = -1
    reading: Reading | None = None


class RetainedDelivery:
    """For each packet, call `begin`, `add_filter` per filter, `asked`, `placed` per record, and `durable`."""

    def __init__(
        self,
        link: Link,
        local: LocalSubscriptions[Connection],
        counters: Counters,
        request_probe: Callable[[], None],
        published: Callable[[int, int], None],
    ) -> None:
        """`request_probe` makes an idle downlink report its progress to `order`, which calls `published`."""
        self.order: LiveOrder[Connection] = LiveOrder(published)
        self._link = link
        self._local = local
        self._counters = counters
        self._request_probe = request_probe
        self._paging = Paging(link, self.order)
        self._catch_up = CatchUp(link, self._read_again)
        self._successors = Successors(self._read_successor)
        self._holders: WeakValueDictionary[tuple[Connection, str], Holder] = WeakValueDictionary()
        # A packet passes through these three in order.
        self._writing: dict[Connection, deque[PendingPacket]] = {}
        self._reading: dict[Connection, deque[PendingPacket]] = {}
        self._copies: dict[Connection, Copies] = {}

    def begin(self, connection: Connection) -> PendingPacket:
        """Reserve the next acknowledgement of a connection (I15)."""
        pending = PendingPacket(connection)
        self._writing.setdefault(connection, deque()).append(pending)
        return pending

    def add_filter(
        self, pending: PendingPacket, position: int, wanted: packets.Subscription, *, is_new: bool
    ) -> FilterLookup | None:
        """Call it before a filter's live delivery begins. Returns None if it gets no retained messages.

        Retain Handling 0 gets them [MQTT-3.3.1-9], 1 only for a new subscription [MQTT-3.3.1-10], and 2 never
        [MQTT-3.3.1-11]. A shared subscription gets none (section 4.8.2).
        """
        handling = wanted.retain_handling
        if is_group(wanted.filter) or handling == _NEVER:
            return None
        if handling == _ONLY_IF_NEW and not is_new:
            return None
        holder = self._holders.setdefault((pending.connection, wanted.filter), Holder(pending.connection))
        lookup = FilterLookup(
            position, wanted.filter, holder, self.order.now(), _UNKNOWN_POSITION if is_new else None
        )
        pending.lookups.append(lookup)
        connection = pending.connection
        if is_new:
            connection.held_messages = connection.held_messages or HeldMessages(connection.core.limits)
            connection.held_messages.begin(wanted.filter, lookup)
        elif connection.last_sent is not None:
            connection.last_sent.subscribed_again(wanted.filter, partial(self._successors.want, lookup))
        return lookup

    def asked(self, pending: PendingPacket, *, is_writing: bool = True) -> None:
        """All filters of a packet are applied. If it has records to wait for, its read's barrier begins meanwhile."""
        if pending.lookups:
            pending.read_id = next(self._paging.read_ids)
            if is_writing:
                self._link.send(PrepareRetainedRead(pending.read_id))

    def placed(self, lookup: FilterLookup, result: Result) -> None:
        """A lookup's subscription is durable."""
        if lookup.created_at is not None and result.offset >= 0:
            lookup.created_at = result.partition, result.offset

    def durable(self, pending: PendingPacket, reasons: list[int], acknowledge: Callable[[], None]) -> None:
        """All records of a packet are settled: read, acknowledge, then send the copies."""
        connection = pending.connection
        pending.acknowledge = acknowledge
        for lookup in pending.lookups:
            if reasons[lookup.position] >= FAILURE:
                lookup.finish()
        pending.lookups = [lookup for lookup in pending.lookups if reasons[lookup.position] < FAILURE]
        while (queue := self._writing.get(connection)) and queue[0].acknowledge is not None:
            self._read(_pop_first(self._writing, connection))
        self._advance(connection)

    def is_looking_up(self, connection: Connection) -> bool:
        """Whether a subscription that wants retained messages is not acknowledged yet."""
        queues = self._writing.get(connection, ()), self._reading.get(connection, ())
        return any(pending.lookups for queue in queues for pending in queue)

    def ended(self, connection: Connection, filter: str) -> None:
        """A subscription has ended."""
        if (holder := self._holders.pop((connection, filter), None)) is not None:
            holder.connection = None
            holder.is_offline = connection.is_persistent and connection.core.state is State.CLOSED
        release_held(connection, filter)

    def resume(self, connection: Connection, values: Iterable[SentValue]) -> None:
        """Keep older messages in the downlink from following the copies of the session's last connection."""
        ahead = [value for value in values if value.ahead >= 0]
        for value in ahead:
            self.order.sent(connection, value.topic, value.partition, value.ahead)
        if ahead and self._link.is_remote:  # no periodic probe would release them
            self._request_probe()

    def left(self, connection: Connection) -> None:
        """A connection is closed: its pending packets are never acknowledged."""
        self._writing.pop(connection, None)
        if (ahead := self.order.forget(connection)) and connection.last_sent is not None:
            connection.last_sent.add_ahead(ahead)
        for pending in self._reading.pop(connection, ()):
            if pending.reading is not None:
                pending.reading.close()
        if (copies := self._copies.pop(connection, None)) is not None:
            copies.close()

    def _read_again(self, previous: Watch) -> None:
        lookups = previous.lookups
        read_id = next(self._paging.read_ids)
        connection = next((lookup.holder.connection for lookup in lookups if lookup.holder.connection), None)
        if connection is not None and connection.core.state is State.CONNECTED:
            self._read(PendingPacket(connection, list(lookups), read_id=read_id), previous)
        elif previous.query.is_persistent:
            self._queue_missed(read_id, previous)

    def _read_successor(self, lookup: FilterLookup) -> None:
        if (connection := lookup.holder.connection) is not None and connection.core.state is State.CONNECTED:
            self._read(PendingPacket(connection, [lookup], read_id=next(self._paging.read_ids)))
            self._advance(connection)

    def _queue_missed(self, read_id: int, previous: Watch) -> None:
        """Read for a session whose connection has ended. Only the copies for its log count."""

        def queued(page: RetainedPage) -> None:
            self._link.send(CancelRetainedRead(read_id))
            self._catch_up.acknowledged(read_id, page.snapshot)

        kept = {
            lookup.filter
            for lookup in previous.lookups
            if lookup.holder.connection or lookup.holder.is_offline
        }
        if filters := tuple(
            wanted for wanted in previous.query.filters if wanted.filter in kept and wanted.qos
        ):
            query = replace(previous.query, read_id=read_id, filters=filters, missed_since=previous.snapshot)
            self._catch_up.opened(query, previous.lookups, previous)
            self._link.ask(replace(query, max_bytes=0, may_be_empty=True), queued)

    def _read(self, pending: PendingPacket, previous: Watch | None = None) -> None:
        connection = pending.connection
        queue = self._reading.setdefault(connection, deque())
        filters = self._filters(pending)
        if filters and connection.core.state is State.CONNECTED:
            query = ReadRetained(
                pending.read_id,
                connection.client_id,
                filters,
                is_persistent=connection.is_persistent,
                is_application=connection.handle is not None and connection.handle.client_type == APPLICATION,
                missed_since=previous.snapshot if previous else None,
            )
            backlog = len(queue) + len(self._copies.get(connection, ()))
            pending.reading = Reading(
                self._paging, query, pending.lookups, partial(self._advance, connection), backlog
            )
            self._catch_up.opened(query, pending.lookups, previous)
        queue.append(pending)

    def _filters(self, pending: PendingPacket) -> tuple[RetainedFilter, ...]:
        """Each counts as a SUBSCRIBE of its own [MQTT-3.8.4-5]."""
        filters = tuple(
            RetainedFilter(index, lookup.filter, held.qos, held.no_local, lookup.created_at, lookup.topic)
            for index, lookup in enumerate(pending.lookups)
            if lookup.holder.connection is not None
            and (held := self._local.holders(lookup.filter).get(pending.connection))
        )
        if not pending.connection.is_persistent:
            return filters
        new = {wanted.filter for wanted in filters if wanted.created_at is not None}
        return tuple(
            replace(wanted, received_by=received_by(self._local, pending.connection, wanted.filter, new))
            if wanted.qos and wanted.created_at is not None
            else wanted
            for wanted in filters
        )

    def _advance(self, connection: Connection) -> None:
        """Send the pages that have arrived, and acknowledge the packets that have their first one."""
        if copies := self._copies.get(connection):
            copies.pump()
        while queue := self._reading.get(connection):
            pending = queue[0]
            reading = queue[0].reading
            if reading is not None and reading.snapshot is None:
                return
            has_messages = reading is not None and (not reading.is_done or bool(reading.queued_end))
            if connection.postpone_answer(partial(self._advance, connection), has_messages=has_messages):
                return
            _pop_first(self._reading, connection)
            if pending.acknowledge is not None:
                pending.acknowledge()
                connection.changed()
            if reading is not None and reading.snapshot is not None:
                self._send(connection, reading)
                if pending.acknowledge is not None:
                    _send_first(connection, reading)
                self._catch_up.acknowledged(reading.id, reading.snapshot)

    def _send(self, connection: Connection, reading: Reading) -> None:
        if reading.is_done or connection.core.state is not State.CONNECTED:
            reading.close()
            return
        if connection not in self._copies:
            self._copies[connection] = Copies(
                connection, self._paging, self._local, self._counters, self._request_probe, self._successors
            )
        self._copies[connection].add(reading)


def _send_first(connection: Connection, reading: Reading) -> None:
    connection.send_first(reading.progress)
    if reading.queued_end and connection.feed is not None:
        connection.send_first(partial(connection.feed.progress, reading.queued_end))


def _pop_first(queues: dict[Connection, deque[PendingPacket]], connection: Connection) -> PendingPacket:
    pending = queues[connection].popleft()
    if not queues[connection]:
        del queues[connection]
    return pending
