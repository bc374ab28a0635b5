"""The steps between finding a node lost and releasing its sessions. The node may still be running.

1. The owner commits a disconnect request for each of its connections.
2. It fences the node's transactional id. A node that initializes the id later reads those requests first.
3. It applies the request partition up to its end after the fence, so it knows all that the node has committed.
4. It releases the connections of step 1, and no others.

While Kafka recovers from a failure, an absent node is not found lost, which would publish the wills of all its clients.
The same steps then release only the connections whose clients have connected elsewhere.
"""

import logging
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor

from coordinator.fencing import node_transactional_id
from coordinator.sessions.effects import Disconnect, Effect
from coordinator.sessions.ownership import MOST_EFFECTS, Ownership, Process
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.session_event import DisconnectWanted
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.transactions import fencing_producer
from sluicemq.telemetry.background import watched

log = logging.getLogger(__name__)


class Loss:
    """One lost incarnation in one partition. No I/O."""

    def __init__(
        self, process: Process, partition: int, ownership: Ownership, *, is_partial: bool = False
    ) -> None:
        """A partial loss covers only the connections that are being taken over."""
        self.is_partial = is_partial
        self.process = process
        self.partition = partition
        self._ownership = ownership
        self.end: int | None = None
        """The request partition's end after the fence."""
        self.is_fencing = self.is_complete = False
        self._connections = ownership.connections(process)
        if is_partial:
            contested = {session.connection for session in ownership.contested.values()}
            for connection in self._connections.keys() - contested:
                del self._connections[connection]
        self._unnotified = list(self._connections)

    @property
    def needs_fence(self) -> bool:
        """Whether step 2 is next, once the effects so far are committed."""
        return not self._unnotified and not self.is_fencing and self.end is None

    def advance(self, position: int, now_ms: int) -> list[Effect]:
        """The next effects, given that the events before `position` have been applied."""
        if self._unnotified:
            some = self._unnotified[:MOST_EFFECTS]
            self._unnotified = self._unnotified[MOST_EFFECTS:]
            node = self.process[0]
            return [
                Disconnect(node, DisconnectWanted(self._connections[connection], connection, is_lost=True))
                for connection in some
            ]
        if self.end is None or position < self.end:
            return []
        effects = self._ownership.lose(self.process, now_ms, only=self._connections)
        self.is_complete = not self._connections
        return effects


class NodeFences:
    """Performs step 2 in the background, so that other clients' CONNECTs do not wait for it (I14)."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._kafka = kafka
        self._topics = topics
        self._threads = ThreadPoolExecutor(4, "node-fences")

    def update(self, losses: Iterable[Loss]) -> None:
        """Start the fences that are due, or have failed. Call it only when all effects are committed."""
        due: dict[Process, dict[int, Loss]] = {}
        for loss in losses:
            if loss.needs_fence:
                loss.is_fencing = True
                due.setdefault(loss.process, {})[loss.partition] = loss
        for (node, _), by_partition in due.items():
            watched(self._threads.submit(self._fence, node, by_partition))

    def close(self) -> None:
        """Wait for the running fences."""
        self._threads.shutdown(cancel_futures=True)

    def _fence(self, node: str, losses: Mapping[int, Loss]) -> None:
        try:
            fencing_producer(self._kafka, node_transactional_id(self._topics, node))
            ends = Offsets(self._kafka, committed=False).ends(self._topics.session_requests, losses)
            for partition, end in ends.items():
                losses[partition].end = end
        except (KafkaException, KafkaIOError) as error:
            log.warning("Cannot fence gateway %s; retrying: %s", node, error)
        finally:
            for loss in losses.values():
                loss.is_fencing = False
