"""Has a value at QoS 0 wait for the earlier ones in its client's queue, so that the client ends with the newest.

A value is a message that was published with RETAIN. `ValueOrder` explains a persistent session's part.
"""

import asyncio
from functools import partial

from edge.gateway.connections.client_state import value_order_of
from edge.gateway.connections.connection import Connection
from edge.gateway.connections.held_messages import Condition
from edge.gateway.matching.value_order import ValueOrder
from edge.gateway.subscriptions.queue_barrier import QueueBarrier
from sluicemq.contracts.routed_record import Route

_PATIENCE = 1.0  # seconds; the log usually follows the downlink within milliseconds


class ValueWaits:
    """For all connections of a node."""

    def __init__(self, barrier: QueueBarrier) -> None:
        self._barrier = barrier
        self._loop = asyncio.get_running_loop()

    def condition(self, connection: Connection, route: Route) -> Condition | None:
        """What the value at this position has to wait for; None if it need not."""
        if not connection.is_persistent:
            core = connection.core
            return lambda: not core.queued
        order = value_order_of(connection)
        awaited = order.awaited(route.partition)
        is_due = partial(_has_sent, connection, order, route.partition, awaited, order.copies_end)
        if is_due():
            return None
        if not order.is_checking:
            self._check_later(connection, order)
        return is_due

    def _check_later(self, connection: Connection, order: ValueOrder) -> None:
        order.is_checking = True
        self._loop.call_later(_PATIENCE, self._check, connection, order, order.left())

    def _check(self, connection: Connection, order: ValueOrder, left: dict[int, int]) -> None:
        """The log lacks a value that was published just before the client subscribed, or that it has dropped."""

        def passed() -> None:
            for position in left.items():
                order.passed(*position)
            order.is_checking = False
            if connection.held_messages is not None:
                connection.changed()
                self._check_later(connection, order)

        if all(order.has_sent(*position) for position in left.items()):
            passed()
        else:
            self._barrier.when_sent(connection, passed)


def _has_sent(
    connection: Connection, order: ValueOrder, partition: int, offset: int, copies_end: int
) -> bool:
    """The downlink does not show the values in the session's backlog, or the copies for a SUBSCRIBE."""
    if (feed := connection.feed) is None:
        return True
    has_backlog = connection.handle is not None and connection.handle.session_present
    if (has_backlog or copies_end) and not feed.has_sent(copies_end):
        return False
    return order.has_sent(partition, offset)
