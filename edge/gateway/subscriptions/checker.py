"""Finds the held subscriptions that the log contradicts.

A gateway that resumes after a stall deletes the subscriptions of clients that have since moved here.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable

from contracts.link.messages import CoordinatorChanged
from contracts.link.port import Link
from contracts.link.subscriptions import CheckSubscriptions, SubscriptionsContradicted, key_batches
from contracts.subscription_record import decode_key, encode_key
from edge.gateway.connections.connection import Connection
from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.link.replies import ask
from edge.gateway.matching.local import LocalSubscriptions

_QUERIES = 8  # in flight, so that checking leaves bandwidth for messages


class SubscriptionChecker:
    """Listens to the coordinator, and checks all subscriptions with a new one."""

    def __init__(
        self,
        link: Link,
        connections: ConnectionRegistry,
        local: LocalSubscriptions[Connection],
        renew: Callable[[Connection, str], None],
    ) -> None:
        """`renew` gets each contradicted filter of a connected client, which may no longer hold it."""
        self._link, self._connections, self._local, self._renew = link, connections, local, renew
        self._checking: asyncio.Task[None] | None = None
        link.listen(SubscriptionsContradicted, self._contradicted)
        link.listen(CoordinatorChanged, self._restart)

    def stop(self) -> None:
        """Abandon a running check."""
        if self._checking is not None:
            self._checking.cancel()

    def _contradicted(self, event: SubscriptionsContradicted) -> None:
        for client_id, filter in map(decode_key, event.keys):
            if (connection := self._connections.connected(client_id)) is not None:
                self._renew(connection, filter)

    def _restart(self, _: CoordinatorChanged) -> None:
        self.stop()
        self._checking = asyncio.create_task(self._check_all())

    async def _check_all(self) -> None:
        keys = (
            encode_key(connection.client_id, filter)
            for connection in self._connections
            for filter in self._local.filters(connection)
        )
        answers: deque[asyncio.Future[SubscriptionsContradicted]] = deque()
        for batch in key_batches(keys):
            answers.append(ask(self._link, CheckSubscriptions(batch)))
            if len(answers) == _QUERIES:
                self._contradicted(await answers.popleft())
        for answer in answers:
            self._contradicted(await answer)
