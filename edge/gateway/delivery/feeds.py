"""What DEVICEs and APPLICATIONs have in common: one feed for each connection, and leaving share groups.

Each kind of feed decides DUP by itself. If a node was lost, a DEVICE's feed guesses as it sends, among its loaded
backlog and the free packet ids; an APPLICATION's guesses as it reads, and must list offsets that it has not read yet.
"""

import asyncio
from collections.abc import Callable, Sequence
from functools import partial

from edge.gateway.connections.client_state import SessionFeed
from edge.gateway.connections.connection import Connection
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.announcements import Announcements
from edge.gateway.delivery.copy_checks import CopyChecks
from edge.gateway.delivery.read_ahead import DeliveryMemory
from edge.gateway.delivery.requeuing import Requeuing
from edge.gateway.delivery.sender import Sender
from edge.gateway.matching.local import LocalSubscriptions
from sluicemq.contracts.persisted_record import Message
from sluicemq.kafka_config.timeouts import round_trip


class Feeds[FeedT: SessionFeed]:
    """The feeds of one client type."""

    def __init__(
        self,
        context: EdgeContext,
        local: LocalSubscriptions[Connection],
        events: SessionEvents,
        memory: DeliveryMemory,
    ) -> None:
        self._local = local
        self._link = context.link
        self._counters = context.counters
        self._loop = asyncio.get_running_loop()
        self._round_trip = round_trip(context.config.connection)
        self._events = events
        self._memory = memory
        self._feeds: dict[Connection, FeedT] = {}
        self._requeuings: dict[Connection, Requeuing] = {}
        local.on_group_left(self._group_left)

    def pump(self, connection: Connection) -> None:
        """Send as much as the window allows."""
        if (feed := self._feeds.get(connection)) is not None:
            feed.pump()

    def _sender(self, connection: Connection, log_name: str) -> Sender:
        find = partial(self._local.counting, connection)
        announcements = Announcements(connection, self._events, find)
        copies = CopyChecks(self._link, connection.id)
        memory = self._memory
        return Sender(
            connection, log_name, self._counters, find, memory.writes, memory.decoder, copies, announcements
        )

    def _requeuing(self, connection: Connection, declined: Callable[[Sequence[Message]], None]) -> Requeuing:
        holds = partial(self._local.holds, connection)
        requeuing = self._requeuings[connection] = Requeuing(connection, self._events, holds, declined)
        return requeuing

    def _remove(self, connection: Connection) -> FeedT | None:
        self._requeuings.pop(connection, None)
        self._memory.writes.release(connection)
        return self._feeds.pop(connection, None)

    def _group_left(self, connection: Connection, _group: str) -> None:
        if (requeuing := self._requeuings.get(connection)) is not None:
            requeuing.unsubscribed()
            self._loop.call_soon(self.pump, connection)
