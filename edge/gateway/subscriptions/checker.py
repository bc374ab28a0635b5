"""Finds the held subscriptions that the log contradicts.

A gateway that resumes after a stall overwrites the records of clients that have since moved here, and coordinators keep
their routes in-band until they are written again. A resumed session can find any record: its last grant may never have
been used, or its last node may have failed between two writes.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Container, Mapping

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.link.replies import ask
from edge.gateway.matching.local import LocalSubscriptions
from edge.gateway.subscriptions.writer import PendingWrites
from sluicemq.contracts.link.messages import CoordinatorChanged
from sluicemq.contracts.link.port import Link
from sluicemq.contracts.link.subscriptions import CheckSubscriptions, SubscriptionsContradicted, key_batches
from sluicemq.contracts.subscription_record import decode_key, encode_key
from sluicemq.telemetry.background import watched

_QUERIES = 8  # in flight, so that checking leaves bandwidth for messages

Compared = Callable[[Container[bytes]], None]
"""Receives the keys whose records must be written, among them those of other callers."""


class SubscriptionChecker:
    """Compares the records of resumed sessions, listens to the coordinator, and checks all with a new one."""

    def __init__(
        self,
        link: Link,
        connections: ConnectionRegistry,
        local: LocalSubscriptions[Connection],
        renew: Callable[[Connection, str], None],
    ) -> None:
        """`renew` gets each contradicted filter of a connected client, which may no longer hold it."""
        self._link = link
        self._connections = connections
        self._local = local
        self._renew = renew
        self._expected: dict[bytes, int] = {}
        self._waiting: list[Compared] = []
        self._checking: asyncio.Task[None] | None = None
        link.listen(SubscriptionsContradicted, self._contradicted)
        link.listen(CoordinatorChanged, self._restart)

    def compare(self, checksums: Mapping[bytes, int], done: Compared) -> None:
        """Compare records, by key, with the end of the log. The calls of one loop iteration share their queries."""
        if not self._waiting:
            asyncio.get_running_loop().call_soon(self._ask)
        self._expected.update(checksums)
        self._waiting.append(done)

    def stop(self) -> None:
        """Abandon a running check."""
        if self._checking is not None:
            self._checking.cancel()

    def _ask(self) -> None:
        expected = self._expected
        waiting = self._waiting
        self._expected = {}
        self._waiting = []
        differing: set[bytes] = set()

        def finished() -> None:
            loop = asyncio.get_running_loop()
            for done in waiting:  # separately: each runs a client's packets, and may fail (I10)
                loop.call_soon(done, differing)

        def answered(answer: SubscriptionsContradicted) -> None:
            differing.update(answer.keys)
            queries.done()

        queries = PendingWrites(finished)
        for keys in key_batches(expected):
            queries.add()
            query = CheckSubscriptions(keys, tuple(expected[key] for key in keys))
            self._link.ask(query, answered)
        queries.done()

    def _contradicted(self, event: SubscriptionsContradicted) -> None:
        for client_id, filter in map(decode_key, event.keys):
            if (connection := self._connections.connected(client_id)) is not None:
                self._renew(connection, filter)

    def _restart(self, _: CoordinatorChanged) -> None:
        self.stop()
        self._checking = watched(asyncio.create_task(self._check_all()))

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
