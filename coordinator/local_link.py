"""The link of an edge in the coordinator's own process: direct calls, with no encoding and no Kafka hop."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Any, override

from coordinator.context import CoordinatorContext
from coordinator.publishing.node_transactions import Record
from coordinator.publishing.service import PublishingService
from coordinator.services import Peer
from sluicemq.contracts.link.messages import Event, Query, Request
from sluicemq.contracts.link.port import Done, InboundMessage, Link, Log


class LocalLink(Link):
    """Implements `sluicemq.contracts.link.port.Link`."""

    is_remote = False

    def __init__(self, context: CoordinatorContext, publishing: PublishingService) -> None:
        self.publish: Callable[[InboundMessage], None] = publishing.publish
        self._fenced = publishing.fenced
        self._logs = context.logs
        self._services = context.services
        self._context = context
        self._loop = asyncio.get_running_loop()
        self._listeners: defaultdict[type, list[Callable[[Any], None]]] = defaultdict(list)
        self._peer = Peer(*context.me, is_remote=False, emit=self._emit)
        self._services.open(self._peer)

    @property
    @override
    def pending(self) -> int:
        return self._context.unacknowledged()

    @property
    @override
    def stalled_for(self) -> float:
        return self._context.stalled_for()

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
        if log in (Log.DISCARDS, Log.ANNOUNCEMENTS):
            topic, _ = self._logs.destination(log, key)
            self._fenced.write(connection_id, Record(topic, value, key, headers), done or (lambda _: None))
        else:
            self._logs.append(log, key, value, headers, done)

    @override
    def send(self, request: Request) -> None:
        self._services.dispatch(self._peer, request, self._emit)

    @override
    def ask[AnswerT: Event](self, query: Query[AnswerT], answered: Callable[[AnswerT], None]) -> None:

        def answer(event: Any) -> None:
            self._loop.call_soon(answered, event)

        self._services.dispatch(self._peer, query, answer)

    @override
    def listen[EventT: Event](self, kind: type[EventT], listener: Callable[[EventT], None]) -> None:
        self._listeners[kind].append(listener)

    def _emit(self, event: Event) -> None:
        self._loop.call_soon(self._deliver, event)

    def _deliver(self, event: Event) -> None:
        for listener in self._listeners[type(event)]:
            listener(event)
