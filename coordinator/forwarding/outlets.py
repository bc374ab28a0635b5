"""Carries frames to a node: as events to the edge in this process, and through Kafka to any other."""

from collections.abc import Callable
from weakref import WeakValueDictionary

from coordinator.forwarding.stream import Stream
from coordinator.forwarding.writer import BestEffortWriter
from coordinator.node_topics import node_topic
from coordinator.services import Peer, Services
from sluicemq.contracts.attachment_record import StreamUpdate
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.contracts.link import messages
from sluicemq.contracts.link.forwarding import RESET, Frame, Page
from sluicemq.contracts.link.pages import PageWriter
from sluicemq.contracts.shared_payloads import RecentlyUsed


class Outlets:
    """The destinations of all of a forwarder's streams."""

    def __init__(self, topics: KafkaTopics, services: Services, writer: BestEffortWriter) -> None:
        self._topics = topics
        self._peers = services.peers
        self._writer = writer
        self._sent_payloads: WeakValueDictionary[tuple[str, str], RecentlyUsed[bool]] = WeakValueDictionary()
        """By node and incarnation, for as long as that has a stream."""

    def local(self, node: str) -> Peer | None:
        """The node's edge, if it runs in this process."""
        peer = self._peers.get(node)
        return None if peer is None or peer.is_remote else peer

    def page_writer(self, opening: StreamUpdate) -> PageWriter:
        """The encoder of a new stream."""
        if self.local(opening.node) is not None:
            return PageWriter()
        return PageWriter(self._sent_payloads.setdefault((opening.node, opening.boot), RecentlyUsed(0)))

    def has_room(self, node: str) -> bool:
        """Whether the node can be sent a page now."""
        return self._writer.has_room(self._downlink(node))

    def send(self, stream: Stream, page: Page, failed: Callable[[], None]) -> None:
        """Send a page; `failed` is called later if Kafka does not accept it."""
        if peer := self.local(stream.node):
            stream.pages.reset()
            peer.emit(stream.frame(page))
            return
        for frame in stream.fragments(page):
            self._writer.write(self._downlink(stream.node), 0, messages.encode(frame), failed)

    def reset(self, partition: int, update: StreamUpdate) -> None:
        """Make an edge open a new stream. Each of its heartbeats repeats this until it has."""
        frame = Frame(update.boot, partition, update.stream, RESET)
        if peer := self.local(update.node):
            peer.emit(frame)
        elif self.has_room(update.node):
            self._writer.write(self._downlink(update.node), 0, messages.encode(frame))

    def _downlink(self, node: str) -> KafkaTopic:
        return node_topic(self._topics, node, KafkaTopics.persisted_downlink)
