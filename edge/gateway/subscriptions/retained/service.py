"""The edge's part of retained messages, and the order of SUBACKs and UNSUBACKs.

Once its subscriptions are durable, a SUBSCRIBE opens one read at the coordinator. The first page releases the SUBACK,
and the copies follow it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from weakref import WeakValueDictionary

from contracts.link.port import Link, Result
from contracts.link.retained import PrepareRetainedRead, ReadRetained, RetainedFilter
from contracts.session_event import APPLICATION
from contracts.shared_record import is_group
from edge.gateway.connections.connection import Connection
from edge.gateway.subscriptions.local import LocalSubscriptions
from edge.gateway.subscriptions.retained.catch_up import CatchUp, Watch
from edge.gateway.subscriptions.retained.copies import Copies
from edge.gateway.subscriptions.retained.order import LiveOrder
from edge.gateway.subscriptions.retained.reading import Holder, Paging, Reading, Wish
from edge.mqtt import packets
from edge.mqtt.reason_codes import FAILURE
from edge.mqtt.states import State
from telemetry.counters import Counters

_ONLY_IF_NEW, _NEVER = 1, 2
"""Retain Handling: 0 is always (section 3.8.3.1)."""
_UNKNOWN_POSITION = (0, 1 << 62)
"""If Kafka reports no offset for a subscription, any publish may have missed it."""


@dataclass(slots=True, eq=False)
class Turn:
    """A SUBSCRIBE or UNSUBSCRIBE, or a part of a large one, that is not acknowledged yet."""

    connection: Connection
    wishes: list[Wish] = field(default_factory=list)
    acknowledge: Callable[[], None] | None = None
    """Set once its records are durable."""
    read_id: int = -1
    reading: Reading | None = None


class RetainedDelivery:
    """For each packet, call `begin`, `wish` per filter, `asked`, `placed` per record, and `durable`."""

    def __init__(
        self,
        link: Link,
        local: LocalSubscriptions[Connection],
        counters: Counters,
        request_probe: Callable[[], None],
    ) -> None:
        """Args: `request_probe` makes an idle downlink report its progress to `order`."""
        self.order: LiveOrder[Connection] = LiveOrder()
        self._link, self._local, self._counters, self._request_probe = link, local, counters, request_probe
        self._paging = Paging(link, self.order)
        self._catch_up = CatchUp(link, self._read_again)
        self._holders: WeakValueDictionary[tuple[Connection, str], Holder] = WeakValueDictionary()
        # A turn passes through these three in order.
        self._writing: dict[Connection, deque[Turn]] = {}
        self._reading: dict[Connection, deque[Turn]] = {}
        self._copies: dict[Connection, Copies] = {}

    def begin(self, connection: Connection) -> Turn:
        """Reserve the next acknowledgement of a connection (I15)."""
        turn = Turn(connection)
        self._writing.setdefault(connection, deque()).append(turn)
        return turn

    def wish(self, turn: Turn, position: int, wanted: packets.Subscription, *, is_new: bool) -> Wish | None:
        """Call it before a filter's live delivery begins. Returns None if it gets no retained messages.

        Retain Handling 0 gets them [MQTT-3.3.1-9], 1 only for a new subscription [MQTT-3.3.1-10], and 2 never
        [MQTT-3.3.1-11]. A shared subscription gets none (section 4.8.2).
        """
        handling = wanted.retain_handling
        if is_group(wanted.filter) or handling == _NEVER or (handling == _ONLY_IF_NEW and not is_new):
            return None
        holder = self._holders.setdefault((turn.connection, wanted.filter), Holder(turn.connection))
        wish = Wish(position, wanted.filter, holder, self.order.now(), _UNKNOWN_POSITION if is_new else None)
        turn.wishes.append(wish)
        return wish

    def asked(self, turn: Turn) -> None:
        """All filters of a turn are applied."""
        if turn.wishes:
            turn.read_id = next(self._paging.read_ids)
            self._link.send(PrepareRetainedRead(turn.read_id))

    def placed(self, wish: Wish, result: Result) -> None:
        """A wish's subscription is durable."""
        if wish.created_at is not None and result.offset >= 0:
            wish.created_at = result.partition, result.offset

    def durable(self, turn: Turn, reasons: list[int], acknowledge: Callable[[], None]) -> None:
        """All records of a turn are settled: read, acknowledge, then send the copies."""
        connection, turn.acknowledge = turn.connection, acknowledge
        turn.wishes = [wish for wish in turn.wishes if reasons[wish.position] < FAILURE]
        while (turns := self._writing.get(connection)) and turns[0].acknowledge is not None:
            self._read(_pop_first(self._writing, connection))
        self._advance(connection)

    def ended(self, connection: Connection, filter: str) -> None:
        """A subscription has ended."""
        if (holder := self._holders.pop((connection, filter), None)) is not None:
            holder.connection = None
        self.order.forget(connection, filter)

    def left(self, connection: Connection) -> None:
        """A connection is closed: its pending packets are never acknowledged."""
        self._writing.pop(connection, None)
        for turn in self._reading.pop(connection, ()):
            if turn.reading is not None:
                turn.reading.close()
        if (copies := self._copies.pop(connection, None)) is not None:
            copies.close()

    def _read_again(self, connection: Connection, previous: Watch) -> None:
        if connection.core.state is State.CONNECTED:
            self._read(Turn(connection, list(previous.wishes), read_id=next(self._paging.read_ids)), previous)

    def _read(self, turn: Turn, previous: Watch | None = None) -> None:
        connection = turn.connection
        turns = self._reading.setdefault(connection, deque())
        filters = self._filters(turn)
        if filters and connection.core.state is State.CONNECTED:
            query = ReadRetained(
                turn.read_id,
                connection.client_id,
                filters,
                is_persistent=connection.is_kept,
                is_application=connection.handle is not None and connection.handle.client_type == APPLICATION,
                missed_since=previous.snapshot if previous else None,
            )
            backlog = len(turns) + len(self._copies.get(connection, ()))
            turn.reading = Reading(
                self._paging, query, turn.wishes, partial(self._advance, connection), backlog
            )
            self._catch_up.opened(turn.read_id, turn.wishes, previous)
        turns.append(turn)

    def _filters(self, turn: Turn) -> tuple[RetainedFilter, ...]:
        """Each counts as a SUBSCRIBE of its own [MQTT-3.8.4-5]."""
        return tuple(
            RetainedFilter(index, wish.filter, held.qos, held.no_local, wish.created_at)
            for index, wish in enumerate(turn.wishes)
            if wish.holder.connection is not None
            and (held := self._local.holders(wish.filter).get(turn.connection))
        )

    def _advance(self, connection: Connection) -> None:
        """Send the pages that have arrived, and acknowledge the turns that have their first one."""
        if copies := self._copies.get(connection):
            copies.pump()
        while turns := self._reading.get(connection):
            reading = turns[0].reading
            if reading is not None and reading.snapshot is None:
                return
            if acknowledge := _pop_first(self._reading, connection).acknowledge:
                acknowledge()
            if reading is not None and reading.snapshot is not None:
                self._send(connection, reading)
                self._catch_up.acknowledged(reading.id, reading.snapshot)

    def _send(self, connection: Connection, reading: Reading) -> None:
        if reading.is_done or connection.core.state is not State.CONNECTED:
            reading.close()
            return
        if connection not in self._copies:
            self._copies[connection] = Copies(
                connection, self._paging, self._local, self._counters, self._request_probe
            )
        self._copies[connection].add(reading)


def _pop_first(queues: dict[Connection, deque[Turn]], connection: Connection) -> Turn:
    turn = queues[connection].popleft()
    if not queues[connection]:
        del queues[connection]
    return turn
