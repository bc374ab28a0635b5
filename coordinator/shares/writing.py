"""A dispatcher's decisions as Kafka records, in a transaction or outside one."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial

from coordinator.node_topics import node_topic
from coordinator.shares.dispatch import Deliver, Mark, Park, Report, Unpark, Write
from coordinator.shares.partition import DispatchedPartition
from sluicemq.contracts import persisted_record, session_event, shared_record
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.contracts.persisted_record import EventKind
from sluicemq.kafka_io import KafkaError, Message
from sluicemq.kafka_io.destinations import Destinations
from sluicemq.kafka_io.producing import OnDelivery
from sluicemq.kafka_io.transactions import RecordWriter

Decided = Sequence[tuple[DispatchedPartition, Sequence[Write]]]
"""Partitions and their writes."""


class Records:
    """Encodes and writes them."""

    def __init__(self, topics: KafkaTopics, destinations: Destinations) -> None:
        self.topics = topics
        self._destinations = destinations

    def unreachable(self, nodes: Iterable[str]) -> set[str]:
        """Those of the nodes whose share downlink is unavailable."""
        return {node for node, topic in self._downlinks(nodes).items() if topic is None}

    def downlinks(self, decided: Decided) -> dict[str, KafkaTopic | None]:
        """The topic of each node that these writes go to; None if it is unavailable. It may wait for Kafka."""
        return self._downlinks(
            write.member.node
            for _, writes in decided
            for write in writes
            if isinstance(write, Deliver) and not write.is_into_session
        )

    def write(
        self,
        writer: RecordWriter,
        decided: Decided,
        downlinks: dict[str, KafkaTopic | None],
        on_delivery: OnDelivery | None = None,
        on_queued: Callable[[DispatchedPartition, Deliver], OnDelivery] | None = None,
    ) -> list[str]:
        """Write decisions. Returns the group of each delivery dropped for an unavailable downlink (I11).

        `on_queued` makes the callback of a delivery into a session, and `on_delivery` is that of other messages.
        """
        writer.watch(self._destinations, filter(None, downlinks.values()))
        dropped = []
        persisted = self.topics.persisted
        for partition, writes in decided:
            number = partition.number
            source = partition.dispatch.state.source
            key = b"%d" % partition.number
            for write in writes:
                if not isinstance(write, Deliver):
                    self._write_other(writer, number, write, on_delivery)
                    continue
                message = write.message
                client_id = write.member.client_id
                if write.is_into_session:
                    headers = shared_record.encode_headers(message.headers, number, write.sequence)
                    queued = on_queued(partition, write) if on_queued else None
                    queue = persisted_record.encode_key(write.member.clean_queue or client_id)
                    writer.produce(persisted, message.value, queue, headers, -1, queued)
                    continue
                if (topic := downlinks[write.member.node]) is None:
                    dropped.append(message.group)
                    continue
                if message.offset is None:
                    headers = shared_record.encode_headers(message.headers, number, write.sequence, client_id)
                else:
                    headers = shared_record.encode_dispatched(
                        message.headers, source, message.offset, message.group, client_id
                    )
                writer.produce(topic.name, message.value, key, headers, -1, on_delivery)
        return dropped

    def _downlinks(self, nodes: Iterable[str]) -> dict[str, KafkaTopic | None]:
        topics = {node: node_topic(self.topics, node, KafkaTopics.share_downlink) for node in set(nodes)}
        unavailable = self._destinations.unavailable(topics.values())
        return {node: None if topic.name in unavailable else topic for node, topic in topics.items()}

    def _write_other(
        self,
        writer: RecordWriter,
        number: int,
        write: Park | Unpark | Mark | Report,
        on_delivery: OnDelivery | None,
    ) -> None:
        topics = self.topics
        if isinstance(write, Park):
            message = write.message
            headers = shared_record.encode_headers(message.headers, number, write.sequence)
            parked = partial(_note_offset, write, on_delivery)
            writer.produce(topics.persisted, message.value, message.group.encode(), headers, -1, parked)
        elif isinstance(write, Mark):
            key = shared_record.encode_state_key(number, write.group)
            writer.produce(topics.share_states, b"{}" if write.is_parked else None, key, [], number)
        elif isinstance(write, Report):
            value = session_event.encode(session_event.QueuedLate(write.offsets, write.member.clean_queue))
            writer.produce(
                topics.session_requests, value, write.member.client_id.encode(), [], -1, on_delivery
            )
        else:
            kind = EventKind.CLEARED if write.offsets is None else EventKind.ACKED
            # The dispatcher counts the messages of an abandoned group itself.
            value, event = persisted_record.encode_event(kind, write.offsets or (), is_counted=False)
            writer.produce(topics.persisted, value, persisted_record.encode_key(write.group), event)


def _note_offset(write: Park, then: OnDelivery | None, error: KafkaError | None, record: Message) -> None:
    offset = record.offset() if error is None else None
    write.offset = None if offset is None or offset < 0 else offset
    if then is not None:
        then(error, record)
