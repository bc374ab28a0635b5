"""Writes the fences behind which a coordinator omits routes from its publishes (ADR 2)."""

import asyncio
import logging
from collections.abc import Callable, Iterable, Sequence

from coordinator.subscriptions.pending_routes import PendingRoutes, RoutedMessage
from sluicemq.contracts.probe_record import encode_fence_headers
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.kafka_io import KafkaError, Message
from sluicemq.kafka_io.appender import Appender

log = logging.getLogger(__name__)

_PRUNED_AT_ONCE = 2_000  # routes of a partition per loop iteration: about 10 ms
_RETRY_SECONDS = 1.0  # after Kafka has rejected a fence


class RoutePruner:
    """Prunes pending routes behind a fence, with at most one in flight.

    A silent router may resume at any time with an old table. So a route is dropped only after every partition of
    `tbmq.msg.all` has a fence that stops tables without it. Every publish that lacks the route follows such a fence.
    """

    def __init__(self, topic: str, source_partitions: int, appender: Appender, routes: PendingRoutes) -> None:
        self._topic = topic
        self._partitions = source_partitions
        self._appender = appender
        self._routes = routes
        self._is_busy = False
        self._awaiting_room: list[Callable[[], None]] = []

    def make_room(self, messages: Iterable[RoutedMessage], retry: Callable[[], None]) -> None:
        """Prune routes without the router's proof, for messages that they do not fit. Calls back after one append.

        A query whose table lacks them stops at the fence, which delays every client until the next has started. So
        only the older half of the crowd goes: a successor that is starting probably has it, and so does the table
        after another coordinator's fence. If that is not enough, the caller asks again.
        """
        self._awaiting_room.append(retry)
        if self._is_busy:
            return
        log.warning("A message matches too many new subscriptions; the router has to load them first")
        if any(versions := self._routes.older_half(messages)):
            self.request(versions)
        else:
            self._routes.drop_held()
            asyncio.get_running_loop().call_soon(self._resume)

    def request(self, versions: Sequence[int]) -> None:
        """Try to prune the routes before these offsets of the subscription log. The caller retries."""
        required = [self._routes.prunable(*entry) for entry in enumerate(versions)]
        if self._is_busy or not any(required):
            return
        self._is_busy = True

        def fenced(error: KafkaError | None) -> None:
            if error is None:
                self._prune(required)
            else:
                self._is_busy = False
                log.warning("Kafka rejected a fence; routes stay pending until a retry succeeds: %s", error)
                asyncio.get_running_loop().call_later(_RETRY_SECONDS, self._resume)

        self.fence(required, fenced)

    def fence(self, versions: Sequence[int], done: Callable[[KafkaError | None], None]) -> None:
        """Stop older tables. Calls back once the fence is durable in every partition, or with a rejection."""
        reports: list[KafkaError | None] = []

        def written(error: KafkaError | None, _record: Message) -> None:
            reports.append(error)
            if len(reports) == self._partitions:
                done(next((report for report in reports if report is not None), None))

        headers = encode_fence_headers(versions)
        for partition in range(self._partitions):
            self._appender.enqueue(self._topic, None, PROBE_KEY.encode(), headers, written, partition)

    def _prune(self, versions: Sequence[int]) -> None:
        for partition, version in enumerate(versions):
            self._routes.prune(partition, version, _PRUNED_AT_ONCE)
        if any(self._routes.prunable(*entry) for entry in enumerate(versions)):
            asyncio.get_running_loop().call_soon(self._prune, versions)
        else:
            self._is_busy = False
            self._resume()

    def _resume(self) -> None:
        waiting = self._awaiting_room
        self._awaiting_room = []
        for retry in waiting:
            retry()
