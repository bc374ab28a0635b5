"""Passes the stream requests of this coordinator's edges to the forwarders, and sends heartbeats on their behalf.

Heartbeats cost an edge no traffic. They reveal a lost request or a new forwarder, and their absence a lost node.
"""

import asyncio
import logging

from coordinator.forwarding.forwarder import Forwarder
from coordinator.forwarding.writer import BestEffortWriter
from coordinator.services import Answer, Peer, Services
from sluicemq.contracts.attachment_record import AttachmentRecord, StreamUpdate
from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.contracts.link import messages
from sluicemq.contracts.link.forwarding import GetPersistedPartitions, PersistedPartitions, StreamRequest

log = logging.getLogger(__name__)

_HEARTBEAT = 0.5  # seconds; adds to the pause in delivery when a partition moves
_QUIET_HEARTBEAT = 3.0  # seconds, while neither a request can be lost nor a partition is moving
_MOVING = 20.0  # seconds after a rebalance in which a partition may still be loading


class Relay:
    """Runs in the event loop."""

    def __init__(
        self, services: Services, topic: KafkaTopic, writer: BestEffortWriter, forwarder: Forwarder | None
    ) -> None:
        """`topic` is `tbmq.client.attachments`; requests for `forwarder`, in this process, skip it."""
        self._topic = topic
        self._writer = writer
        self._forwarder = forwarder
        self._heartbeats: list[dict[Peer, StreamUpdate]] = [{} for _ in range(topic.partitions)]
        self._due_at = [0.0] * topic.partitions
        self._timer: asyncio.TimerHandle | None = None
        services.on_query(GetPersistedPartitions, self._describe)
        services.on_request(StreamRequest, self._relay)
        services.on_close(self._forget)
        if forwarder is not None:
            forwarder.on_assigned(self.heartbeat)

    def start(self) -> None:
        """Send heartbeats, now and periodically."""
        loop = asyncio.get_running_loop()
        self._timer = loop.call_later(_HEARTBEAT, self.start)
        now = loop.time()
        may_move = self._forwarder is None or now - self._forwarder.rebalanced_at < _MOVING
        for number, due_at in enumerate(self._due_at):
            if may_move or now >= due_at:
                self._due_at[number] = now + _QUIET_HEARTBEAT
                self.heartbeat(number)

    def stop(self) -> None:
        """Stop sending heartbeats."""
        if self._timer is not None:
            self._timer.cancel()

    def heartbeat(self, partition: int) -> None:
        """Report the open streams of one partition to its forwarder."""
        if streams := self._heartbeats[partition]:
            self._send(partition, list(streams.values()))

    def _describe(self, _peer: Peer, _query: GetPersistedPartitions, answer: Answer) -> None:
        answer(PersistedPartitions(self._topic.partitions))

    def _relay(self, peer: Peer, request: StreamRequest) -> None:
        if request.partition >= self._topic.partitions:
            log.warning(
                "Node %s asked for persisted partition %d, which does not exist; restart it",
                peer.node,
                request.partition,
            )
            return
        position = peer.node, peer.incarnation, request.stream, request.sequence
        self._heartbeats[request.partition][peer] = StreamUpdate(*position)
        self._due_at[request.partition] = 0.0
        self._send(request.partition, [StreamUpdate(*position, request.commands)])

    def _forget(self, peer: Peer) -> None:
        # Its streams stay open until they time out, because it may only have moved to another coordinator.
        for streams in self._heartbeats:
            streams.pop(peer, None)

    def _send(self, number: int, updates: list[StreamUpdate]) -> None:
        if self._forwarder is not None and (partition := self._forwarder.partition(number)):
            for update in updates:
                partition.update(update)
        elif self._writer.has_room(self._topic, number):
            self._writer.write(self._topic, number, messages.encode(AttachmentRecord(updates)))
