"""What DEVICEs and APPLICATIONs have in common: one feed for each connection, and leaving share groups.

Each kind of feed decides DUP by itself. If a node was lost, a DEVICE's feed guesses as it sends, among its loaded
backlog and the free packet ids; an APPLICATION's guesses as it reads, and must list offsets that it has not read yet.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable
from functools import partial
from typing import Generic, TypeVar

from contracts.link.subscriptions import CheckGroup
from contracts.persisted_record import Message
from edge.gateway.connections.client_state import SessionFeed
from edge.gateway.connections.connection import Connection
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.requeuing import Requeuing
from edge.gateway.delivery.share_returner import ShareReturner
from edge.gateway.link.replies import ask
from edge.gateway.subscriptions.local import LocalSubscriptions
from sluicemq.kafka.timeouts import round_trip

_SCAN_TIMEOUT = 5.0  # seconds without progress; the client's next connection to this node waits for the scan
_SCAN_ROUND_TRIPS = 20  # by which a slow Kafka extends that


FeedT = TypeVar("FeedT", bound=SessionFeed)


class Feeds(ABC, Generic[FeedT]):
    """The feeds of one client type."""

    def __init__(self, context: EdgeContext, local: LocalSubscriptions[Connection]) -> None:
        self._local, self._link, self._counters = local, context.link, context.counters
        self._loop = asyncio.get_running_loop()
        self._round_trip = round_trip(context.config.connection)
        self._returner = ShareReturner(context.link, context.counters)
        self._feeds: dict[Connection, FeedT] = {}
        self._members: dict[Connection, tuple[FeedT, Requeuing]] = {}
        """Unlike `_feeds`, until `release`."""
        self._releasing: set[asyncio.Task[None]] = set()
        local.on_group_left(self._group_left)

    def pump(self, connection: Connection) -> None:
        """Send as much as the window allows."""
        if (feed := self._feeds.get(connection)) is not None:
            feed.pump()

    def release(self, connection: Connection, done: Callable[[], None]) -> None:
        """Return a detached connection's unsent messages to its share groups, and call back.

        The groups' dispatchers must know by now that it has left.
        """
        member = self._members.pop(connection, None)
        if member is None or not member[1].has_work or connection.is_fenced:
            done()
            return
        task = self._loop.create_task(self._release(connection, *member, done))
        self._releasing.add(task)
        task.add_done_callback(self._releasing.discard)

    def _requeuing(self, connection: Connection, settled: Callable[[Message, bool], None]) -> Requeuing:
        return Requeuing(connection, self._returner, partial(self._local.holds, connection), settled)

    def _group_left(self, connection: Connection, group: str) -> None:
        if connection not in self._members:
            return
        _, requeuing = self._members[connection]
        if connection in self._feeds:
            requeuing.unsubscribed()
            self._loop.call_soon(self.pump, connection)
        else:
            requeuing.groups.add(group)

    async def _release(
        self, connection: Connection, feed: FeedT, requeuing: Requeuing, done: Callable[[], None]
    ) -> None:
        try:
            patience = self._round_trip.limit(_SCAN_TIMEOUT, _SCAN_ROUND_TRIPS)
            await requeuing.finish(self._requeue(connection, feed, requeuing), patience)
        finally:
            self._settle(connection, feed, done)

    async def _requeue(self, connection: Connection, feed: FeedT, requeuing: Requeuing) -> None:
        answers = {one: ask(self._link, CheckGroup(connection.client_id, one)) for one in requeuing.groups}
        requeuing.shared = {group for group, answer in answers.items() if (await answer).has_others}
        await requeuing.requeue(())  # so that the scan does not find what is on its way
        if requeuing.shared or requeuing.has_unsubscribed:
            await self._scan(connection, feed, requeuing)

    @abstractmethod
    async def _scan(self, connection: Connection, feed: FeedT, requeuing: Requeuing) -> None:
        """Pass the session's whole queue to `requeuing`."""

    @abstractmethod
    def _settle(self, connection: Connection, feed: FeedT, done: Callable[[], None]) -> None:
        """Write which messages are finished, and call back when the connection's end may follow."""
