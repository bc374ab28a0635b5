"""The event loop's half of the intake: passes remote edges' requests to the services, and sends what these emit."""

import logging
from collections import Counter, defaultdict, deque
from collections.abc import Mapping
from functools import partial

from coordinator.context import CoordinatorContext
from coordinator.intake.sources import Effects, Source, Uplink
from coordinator.logs import report
from coordinator.services import Peer
from sluicemq.contracts.link.envelope import wrap
from sluicemq.contracts.link.messages import Event
from sluicemq.formats.errors import ContractError
from sluicemq.kafka_io import KafkaError, Message

log = logging.getLogger(__name__)

_IN_FLIGHT_BYTES = 2 << 20
"""For each edge. Further events wait unencoded, so the pages of one retained message share its payload (I24)."""

Epochs = Mapping[str, tuple[str, int]]
"""The incarnation and epoch of each edge that this coordinator serves."""


class RemotePeers:
    """Use it in the event loop."""

    def __init__(self, context: CoordinatorContext) -> None:
        self._context = context
        self._services = context.services
        self._counters = context.counters
        self._epochs: Epochs = {}
        self._peers: dict[str, Peer] = {}
        self._unsent: defaultdict[str, deque[tuple[tuple[str, int], int, Event]]] = defaultdict(deque)
        self._in_flight: Counter[str] = Counter()

    def update(self, epochs: Epochs, committed: Mapping[Source, Effects]) -> None:
        """Open and close peers, then handle what a batch has left for the event loop."""
        if epochs is not self._epochs:
            self._adopt(epochs)
        for source, effects in committed.items():
            self._counters.intake_rejected_records += effects.rejected
            self._counters.dropped_publishes += effects.dropped
            if isinstance(source, Uplink):
                self._serve(source.node, effects)
            else:
                self._counters.inbox_records += effects.taken

    def _adopt(self, epochs: Epochs) -> None:
        before = self._epochs
        self._epochs = epochs
        for node, _ in before.items() - epochs.items():
            if self._peers.pop(node) is self._services.peers.get(node):
                self._services.close(node)
        for node, epoch in epochs.items() - before.items():
            self._peers[node] = Peer(node, epoch[0], is_remote=True, emit=partial(self._send, node, epoch, 0))
            if node != self._context.node:  # otherwise its first answer makes it exit
                self._services.open(self._peers[node])

    def _serve(self, node: str, effects: Effects) -> None:
        self._counters.uplink_records += effects.taken
        self._counters.fenced_connections += len(effects.disconnects)
        if effects.has_expired:
            self._counters.expired_leases += 1
        for record in effects.reports:
            self._context.logs.append(record.log, record.key, record.value, record.headers)
        if (epoch := self._epochs.get(node)) is None:
            return
        for envelope, value in effects.requests:
            answer = partial(self._send, node, epoch, envelope.sequence)
            try:
                self._services.dispatch(
                    self._peers[node], self._services.decode(envelope.kind, value), answer
                )
            except Exception as error:  # one edge's request must not stop the others (I14)
                self._counters.intake_rejected_records += 1
                log.warning(
                    "Skipped a request of edge %s: %s",
                    node,
                    error,
                    exc_info=not isinstance(error, ContractError),
                )

    def _send(self, node: str, epoch: tuple[str, int], sequence: int, event: Event) -> None:
        self._unsent[node].append((epoch, sequence, event))
        self._write(node)

    def _write(self, node: str) -> None:
        unsent = self._unsent[node]
        topic = self._context.topics.events(node)
        while unsent and self._in_flight[node] < _IN_FLIGHT_BYTES:
            epoch, sequence, event = unsent.popleft()
            if self._epochs.get(node) == epoch:
                value, headers = wrap(event, epoch[0], sequence, epoch[1])
                self._in_flight[node] += len(value)
                self._context.appender.enqueue(
                    topic, value, b"", headers, partial(self._written, node, len(value)), 0
                )
        if not self._in_flight[node]:
            del self._unsent[node], self._in_flight[node]

    def _written(self, node: str, size: int, error: KafkaError | None, record: Message) -> None:
        report(None, error, record)
        self._in_flight[node] -= size
        self._write(node)
