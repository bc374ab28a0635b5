"""Serves the probe requests of edges."""

import asyncio

from coordinator.context import CoordinatorContext
from coordinator.services import Answer, Peer
from sluicemq.contracts import probe_record
from sluicemq.contracts.link.publishing import AwaitRouter, ProbeSent, RouterAnswered, SendProbe
from sluicemq.kafka_io import KafkaError, Message

_SEQUENCE = 0  # `Prober` counts from 1, so it does not mistake these answers for its own
_PAUSE = 0.05  # seconds between the probes of one edge, and before a rejected one is retried


class EdgeProbes:
    """An edge has at most one open query of each type; a second one replaces the first."""

    def __init__(self, context: CoordinatorContext) -> None:
        self._topic = context.topics.publishes
        self._appender = context.publish_appender
        self._partitions = context.partitions[self._topic]
        self._loop = asyncio.get_running_loop()
        self._is_routed = False
        self._awaiting_router: dict[Peer, Answer] = {}
        self._requested: dict[Peer, Answer] = {}
        self._busy: set[Peer] = set()
        context.services.on_query(AwaitRouter, self._await_router)
        context.services.on_query(SendProbe, self._request)
        context.services.on_close(self._forget)

    def router_answered(self) -> None:
        """Answer the edges that wait for the router."""
        self._is_routed = True
        while self._awaiting_router:
            self._awaiting_router.popitem()[1](RouterAnswered())

    def _await_router(self, peer: Peer, _query: AwaitRouter, answer: Answer) -> None:
        self._awaiting_router[peer] = answer
        if self._is_routed:
            self.router_answered()

    def _request(self, peer: Peer, _query: SendProbe, answer: Answer) -> None:
        self._requested[peer] = answer
        if peer not in self._busy:
            self._send_next(peer)

    def _forget(self, peer: Peer) -> None:
        self._awaiting_router.pop(peer, None)
        self._requested.pop(peer, None)

    def _send_next(self, peer: Peer) -> None:
        answer = self._requested.pop(peer, None)
        if answer is None or peer.is_closed:
            self._busy.discard(peer)
            return
        self._busy.add(peer)
        accepted: list[bool] = []

        def written(error: KafkaError | None, _record: Message) -> None:
            accepted.append(error is None)
            if len(accepted) < self._partitions:
                return
            if all(accepted):
                answer(ProbeSent())
            else:
                self._requested.setdefault(peer, answer)
            self._loop.call_later(_PAUSE, self._send_next, peer)

        headers = probe_record.encode_headers(peer.node, _SEQUENCE)
        for partition in range(self._partitions):
            self._appender.enqueue(
                self._topic, None, probe_record.PROBE_KEY.encode(), headers, written, partition
            )
