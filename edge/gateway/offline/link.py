"""A link that outlives its incarnations, so that clients can stay connected when a lease expires."""

import asyncio
from collections.abc import Callable, Collection, Sequence
from itertools import count
from typing import override

from edge.gateway.link.downlinks import Downlinks
from edge.gateway.link.remote import RemoteLink
from edge.gateway.spool.spool import Spool
from edge.gateway.spool.uplink import SpoolingUplink
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.messages import Event, Query, Request
from sluicemq.contracts.link.port import BEST_EFFORT, FENCED, Done, InboundMessage, Log
from sluicemq.kafka_io.appender import Appender


class SpoolingLink(RemoteLink):
    """Between incarnations, publishes are spooled, queries wait, requests are dropped, and records are fenced."""

    def __init__(
        self, topics: KafkaTopics, node: str, appender: Appender, control: Downlinks, spool: Spool
    ) -> None:
        super().__init__(topics, node, "", appender, control)
        self.is_offline = False
        self._topic = topics.uplink(node)
        self._spool = spool
        self._loop = asyncio.get_running_loop()
        self._unsent = count(-1, -1)  # keys of queries that have no sequence number in this incarnation
        self._fenced: Collection[str] = ()

    def begin(self, incarnation: str) -> SpoolingUplink:
        """Begin an incarnation. The caller sends `Join` next, and starts and closes the uplink."""
        uplink = self._uplink = SpoolingUplink(self._topic, incarnation, self._appender, self._spool)
        self._incarnation = incarnation
        return uplink

    def end(self, connections: Collection[str]) -> None:
        """End the incarnation. The next one must write nothing for these connections, whose sessions are released."""
        self._incarnation = ""
        self._epoch = 0
        self._fenced = connections
        self.served.clear()
        self._queries = {next(self._unsent): asked for asked in self._queries.values()}

    @override
    def publish(self, message: InboundMessage) -> None:
        # Without a connection it is for `$SYS`, and must not pile up in memory.
        is_wanted = (
            message.connection_id not in self._fenced if message.connection_id else not self.is_offline
        )
        if is_wanted and self._incarnation:
            self._uplink.publish(message)
        elif is_wanted and self._spool.accepts(message):
            self._spool.publish(message)
        else:
            self._loop.call_soon(message.settle, FENCED)

    @override
    def append(
        self,
        log: Log,
        key: bytes,
        value: bytes | None,
        headers: Sequence[tuple[str, bytes]] = (),
        done: Done | None = None,
        *,
        connection_id: str = "",
    ) -> None:
        if self._incarnation and connection_id not in self._fenced:
            self._uplink.append(log, key, value, headers, done, connection_id)
        elif done is not None and log not in BEST_EFFORT:
            self._loop.call_soon(done, FENCED)

    @override
    def send(self, request: Request) -> None:
        if self._incarnation:
            super().send(request)

    @override
    def ask[AnswerT: Event](self, query: Query[AnswerT], answered: Callable[[AnswerT], None]) -> None:
        if self._epoch:
            super().ask(query, answered)
        else:
            self._queries[next(self._unsent)] = query, answered

    def _begin_epoch(self, epoch: int) -> None:
        self.served.set()  # even the first coordinator has missed requests, so `CoordinatorChanged` is due
        super()._begin_epoch(epoch)
