"""Writes a batch's effects, the edges' results and the new positions in one transaction."""

import logging
from collections.abc import Mapping
from itertools import chain

from coordinator.context import CoordinatorContext
from coordinator.intake.partition import IntakePartition
from coordinator.intake.sources import Effects, Source, Uplink
from coordinator.logs import result_of
from coordinator.node_topics import node_topic
from coordinator.publishing.batch_publisher import BatchPublisher
from sluicemq.contracts import session_event
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.contracts.link.envelope import wrap
from sluicemq.contracts.link.leases import Committed, encode_edge
from sluicemq.contracts.link.port import Log, Result
from sluicemq.contracts.subscription_record import SEQUENCE
from sluicemq.kafka_io import KafkaError, TopicPartition
from sluicemq.kafka_io.groups.role import GroupBatch
from sluicemq.kafka_io.recipient_lists import Acknowledgement
from sluicemq.kafka_io.transactions import Transaction
from sluicemq.kafka_io.writing import Record, Writer

log = logging.getLogger(__name__)


class Commits:
    """For the intake's thread."""

    def __init__(self, context: CoordinatorContext, publisher: BatchPublisher) -> None:
        self._topics = context.topics
        self._logs = context.logs
        self._publisher = publisher
        self._lists = context.lists
        self._plain = Writer(context.kafka)
        self._destinations = context.destinations

    def answer_topics(self, uplink: Uplink) -> list[KafkaTopic]:
        """The edge's own topics that a transaction writes to."""
        names = KafkaTopics.events, KafkaTopics.disconnects
        return [node_topic(self._topics, uplink.node, name) for name in names]

    def commit(self, batch: GroupBatch[IntakePartition], decided: Mapping[Source, Effects]) -> None:
        """Raises `KafkaException` or `KafkaNotReadyError` if the outcome is unknown; reload the partitions then."""
        if any(effects.subscriptions for effects in decided.values()):
            self._write_subscriptions(decided)
        # Committing these offsets also fences a coordinator that has lost the partitions.
        offsets = [
            TopicPartition(self._topics.inbox, number, state.next_offset, state.hooked.metadata)
            for number, state in batch.states.items()
        ]
        answered = [
            source for source, effects in decided.items() if isinstance(source, Uplink) and effects.can_answer
        ]

        def write(transaction: Transaction) -> None:
            transaction.watch(self._destinations, chain.from_iterable(map(self.answer_topics, answered)))
            # Before the other records: the end of a connection must follow its QoS 2 exchanges.
            self._publisher.write(
                transaction, [publish for effects in decided.values() for publish in effects.publishes]
            )
            for source, effects in decided.items():
                self._publisher.write_retained(transaction, effects.retained)
                if isinstance(source, Uplink):
                    self._write_uplink(transaction, source, effects)

        batch.commit(offsets, write)

    def close(self) -> None:
        """Disconnect."""
        self._plain.close()

    def _write_subscriptions(self, decided: Mapping[Source, Effects]) -> None:
        """Outside the transaction, which would hold up every node's barrier. A successor repeats them in order."""
        records = []
        senders = []
        for effects in decided.values():
            for sequence, record in effects.subscriptions:
                topic, partition = self._logs.destination(record.log, record.key)
                headers = [*record.headers, (SEQUENCE, b"%d" % sequence)]
                records.append(Record(topic, record.key, record.value, headers, partition))
                senders.append((effects.results, sequence))
        for (results, sequence), outcome in zip(senders, self._plain.try_all(records), strict=True):
            if isinstance(outcome, KafkaError):
                log.warning("Kafka rejected a subscription's record: %s", outcome.str())
                result = Result(outcome.str())
            else:
                result = result_of(outcome)
            if sequence in results:
                results[sequence] = result

    def _write_uplink(self, transaction: Transaction, uplink: Uplink, effects: Effects) -> None:
        topics = self._topics
        node = uplink.node
        state = uplink.state
        acknowledgements = []  # these have passed their connections' fences
        for record in effects.records:
            if record.log in (Log.ACKNOWLEDGEMENTS, Log.DISCARDS):
                acknowledgements.append(Acknowledgement(record.key, record.value or b"", record.headers))
            else:
                topic, partition = self._logs.destination(record.log, record.key)
                transaction.produce(topic, record.value, record.key, record.headers, partition)
        for merged, _ in self._lists.merge(acknowledgements):
            transaction.produce(topics.persisted, merged.value, merged.key, list(merged.headers))
        state.next_offset = uplink.next_offset
        transaction.produce(topics.edges, encode_edge(state), node.encode())
        if not effects.can_answer:
            return
        for wanted in effects.disconnects:
            transaction.produce(
                topics.disconnects(node), session_event.encode_disconnect(wanted), wanted.client_id.encode()
            )
        events = list(effects.events)
        if effects.results or effects.spooled:
            room = self._publisher.has_delay_room, self._publisher.has_retained_room
            events.append(Committed(effects.results, effects.spooled, *room))
        for event in events:
            value, headers = wrap(event, state.boot, epoch=state.epoch)
            transaction.produce(topics.events(node), value, b"", headers, 0)
