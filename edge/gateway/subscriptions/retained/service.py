"""The edge's part of retained messages, and the order of SUBACKs and UNSUBACKs.

Once its subscriptions are durable, a SUBSCRIBE opens one read at the coordinator. The first page releases the SUBACK,
and the copies follow it. The client's later packets and SUBACKs wait for the last copy (I15).
"""

import logging
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from weakref import WeakValueDictionary

from msgspec.structs import replace

from edge.gateway.connections.client_state import value_order_of
from edge.gateway.connections.connection import Connection
from edge.gateway.connections.held_messages import HeldMessages
from edge.gateway.matching.local import LocalSubscriptions
from edge.gateway.subscriptions.retained.copies import Copies
from edge.gateway.subscriptions.retained.order import LiveOrder
from edge.gateway.subscriptions.retained.reading import FilterLookup, Holder, Paging, Reading, release_held
from edge.gateway.subscriptions.retained.received import received_by
from edge.mqtt import packets
from edge.mqtt.reason_codes import FAILURE, ReasonCode
from edge.mqtt.states import State
from sluicemq.contracts.link.port import Link
from sluicemq.contracts.link.retained import ReadRetained, RetainedFilter
from sluicemq.contracts.session_event import APPLICATION
from sluicemq.contracts.shared_record import is_group
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_ONLY_IF_NEW, _NEVER = 1, 2
"""Retain Handling: 0 is always (section 3.8.3.1)."""


@dataclass(slots=True, eq=False)
class PendingPacket:
    """A SUBSCRIBE or UNSUBSCRIBE, or a part of a large one, that is not acknowledged yet."""

    connection: Connection
    lookups: list[FilterLookup] = field(default_factory=list)
    acknowledge: Callable[[], None] | None = None
    """Set once its records are durable."""
    reading: Reading | None = None


class RetainedDelivery:
    """For each packet, call `begin`, `add_filter` per filter, and `durable`."""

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
        self._local = local
        self._counters = counters
        self._request_probe = request_probe
        self._paging = Paging(link, self.order)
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
    ) -> None:
        """Call it before a filter's live delivery begins, to have its retained messages read.

        Retain Handling 0 gets them [MQTT-3.3.1-9], 1 only for a new subscription [MQTT-3.3.1-10], and 2 never
        [MQTT-3.3.1-11]. A shared subscription gets none (section 4.8.2).
        """
        handling = wanted.retain_handling
        if is_group(wanted.filter) or handling == _NEVER:
            return
        if handling == _ONLY_IF_NEW and not is_new:
            return
        holder = self._holders.setdefault((pending.connection, wanted.filter), Holder(pending.connection))
        lookup = FilterLookup(position, wanted.filter, holder, self.order.now(), is_new)
        pending.lookups.append(lookup)
        connection = pending.connection
        if is_new:
            connection.held_messages = connection.held_messages or HeldMessages(connection.core.limits)
            connection.held_messages.begin(wanted.filter, lookup)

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
        release_held(connection, filter)

    def left(self, connection: Connection) -> None:
        """A connection is closed: its pending packets are never acknowledged."""
        self._writing.pop(connection, None)
        self.order.forget(connection)
        for pending in self._reading.pop(connection, ()):
            if pending.reading is not None:
                pending.reading.close()
        if (copies := self._copies.pop(connection, None)) is not None:
            copies.close()

    def _read(self, pending: PendingPacket) -> None:
        connection = pending.connection
        queue = self._reading.setdefault(connection, deque())
        filters = self._filters(pending)
        if filters and connection.core.state is State.CONNECTED:
            query = ReadRetained(
                next(self._paging.read_ids),
                connection.client_id,
                filters,
                is_persistent=connection.is_persistent,
                is_application=connection.handle is not None and connection.handle.client_type == APPLICATION,
                connection_id=connection.id if connection.is_persistent else "",
                floors=self._floors(connection, filters),
            )
            backlog = len(queue) + len(self._copies.get(connection, ()))
            pending.reading = Reading(
                self._paging, query, pending.lookups, partial(self._advance, connection), backlog
            )
        queue.append(pending)

    def _filters(self, pending: PendingPacket) -> tuple[RetainedFilter, ...]:
        """Each counts as a SUBSCRIBE of its own [MQTT-3.8.4-5]."""
        filters = tuple(
            RetainedFilter(index, lookup.filter, held.qos, held.no_local)
            for index, lookup in enumerate(pending.lookups)
            if lookup.holder.connection is not None
            and (held := self._local.holders(lookup.filter).get(pending.connection))
        )
        connection = pending.connection
        # With a history, the messages of subscriptions that have ended can still be on their way.
        if not connection.is_persistent or connection.history is not None:
            return filters
        new = {lookup.filter for lookup in pending.lookups if lookup.is_new}
        return tuple(
            replace(wanted, received_by=received_by(self._local, connection, wanted.filter, new))
            if wanted.qos and pending.lookups[wanted.index].is_new
            else wanted
            for wanted in filters
        )

    def _floors(self, connection: Connection, filters: tuple[RetainedFilter, ...]) -> tuple[int, ...]:
        """The new subscriptions of one read were made together, so they have the same floors."""
        new = next((wanted for wanted in filters if wanted.received_by is not None), None)
        return () if new is None else self._local.holders(new.filter)[connection].floors

    def _advance(self, connection: Connection) -> None:
        """Send the pages that have arrived, and acknowledge the packets that have their first one."""
        if copies := self._copies.get(connection):
            copies.pump()
        while queue := self._reading.get(connection):
            pending = queue[0]
            reading = queue[0].reading
            if reading is not None and reading.snapshot is None:
                return
            if reading is not None and reading.is_refused:
                _refuse(connection)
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
                _send_first(connection, reading)

    def _send(self, connection: Connection, reading: Reading) -> None:
        if reading.is_done or connection.core.state is not State.CONNECTED:
            reading.close()
            return
        if connection not in self._copies:
            self._copies[connection] = Copies(
                connection, self._paging, self._local, self._counters, self._request_probe
            )
        self._copies[connection].add(reading)


def _refuse(connection: Connection) -> None:
    """Nobody knows which QoS 2 copies are queued, so the SUBSCRIBE can neither be answered nor be served again (I5)."""
    log.warning(
        "Disconnecting client %s: its coordinator failed while it queued retained messages at QoS 2. "
        "The client gets them when it subscribes again",
        connection.client_id,
        extra={"client": connection.client_id},
    )
    connection.disconnect_soon(ReasonCode.SERVER_BUSY)


def _send_first(connection: Connection, reading: Reading) -> None:
    connection.send_first(reading.progress)
    if reading.queued_end and connection.feed is not None:
        connection.send_first(partial(connection.feed.progress, reading.queued_end))
        value_order_of(connection).copies_end = reading.queued_end


def _pop_first(queues: dict[Connection, deque[PendingPacket]], connection: Connection) -> PendingPacket:
    pending = queues[connection].popleft()
    if not queues[connection]:
        del queues[connection]
    return pending
