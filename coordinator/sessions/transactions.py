"""Writes the effects of an owner's batch, together with its offsets, in one transaction."""

import logging
import time
from collections.abc import Iterator
from dataclasses import replace

from coordinator.context import CoordinatorContext
from coordinator.node_topics import node_topic
from coordinator.sessions.effects import (
    Answer,
    Clear,
    Disconnect,
    Effect,
    PublishPresence,
    PublishWill,
    Reply,
    Return,
    Store,
    StoreRemoval,
)
from coordinator.sessions.partition import OwnedPartition
from coordinator.sessions.plain_effects import PlainEffects
from coordinator.sessions.presence_publications import PresencePublications
from coordinator.sessions.topic_removal import TopicRemoval
from coordinator.sessions.will_publications import WillPublications
from coordinator.shares.applications.requeue import returned_record
from sluicemq.contracts import (
    command_answer,
    persisted_record,
    removal_record,
    session_census,
    session_event,
    session_record,
)
from sluicemq.contracts.kafka_topics import MAX_SESSION_RECORD_BYTES, KafkaTopic, KafkaTopics
from sluicemq.contracts.persisted_record import EventKind
from sluicemq.contracts.session_event import APPLICATION, Granted, SessionAnswer
from sluicemq.contracts.session_subscriptions import portions_of
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io import KafkaError, KafkaException, Producer, TopicPartition
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.groups.role import GroupBatch
from sluicemq.kafka_io.transactions import Transaction

log = logging.getLogger(__name__)

_ACKED = 10_000  # offsets in one record

Decided = list[tuple[OwnedPartition, list[Effect]]]
"""Partitions and their effects."""
_Response = tuple[KafkaTopic, bytes, bytes]
"""Topic, key and value of a record for a gateway or an administrator."""


class Transactions:
    """Turns effects into records."""

    def __init__(
        self,
        context: CoordinatorContext,
        wills: WillPublications,
        presence: PresencePublications,
    ) -> None:
        kafka = context.kafka
        topics = context.topics
        self._kafka = kafka
        self._topics = topics
        self._destinations = context.destinations
        self._wills = wills
        self._presence = presence
        self._context = context
        self._plain = PlainEffects(kafka, topics, context.partitions[topics.subscriptions])
        self._removal = TopicRemoval(kafka, topics)
        self._deferred: Producer | None = None

    def commit(self, batch: GroupBatch[OwnedPartition], decided: Decided) -> float:
        """Write the effects.

        Returns:
            The seconds for which presence delayed the transaction.

        Raises:
            KafkaException, KafkaNotReadyError: The outcome is unknown; reload the partitions.
        """
        doomed = self._removal.prepare(decided)
        effects = [effect for _, some in decided for effect in some if type(effect) is not PublishPresence]
        changes = [effect.change for _, some in decided for effect in some if type(effect) is PublishPresence]
        now_ms = epoch_ms()
        self._plain.write(effects, max(owned.confirmed_at_ms for owned, _ in decided))
        responses = [response for effect in effects for response in self._responses(effect, now_ms)]
        unavailable = self._destinations.unavailable(topic for topic, _, _ in responses)
        sent = [response for response in responses if response[0].name not in unavailable]
        returns = [effect for effect in effects if isinstance(effect, Return)]
        wills = [effect for effect in effects if isinstance(effect, PublishWill)]
        prepared = self._wills.prepare(wills) if wills else None
        began_at = time.monotonic()
        presence = self._presence.prepare(changes) if changes else None
        delay = time.monotonic() - began_at

        def write(transaction: Transaction) -> None:
            transaction.watch(self._destinations, (topic for topic, _, _ in sent))
            for returned in returns:
                self._return(transaction, returned)
            for owned, some in decided:
                for effect in some:
                    if isinstance(effect, Clear):
                        self._clear(transaction, effect)
                    elif type(effect) is not PublishPresence:
                        self._store(transaction, owned.number, effect)
            for topic, key, value in sent:
                transaction.produce(topic.name, value, key, partition=0)
            if prepared is not None:  # last: from here until the commit, later publishes are held back
                self._wills.write(transaction, prepared)
            if presence:
                self._presence.write(transaction, presence)

        batch.commit([self._offset(owned) for owned, _ in decided], write)
        for owned, _ in decided:
            owned.confirmed_at_ms = now_ms
        self._count(returns)
        for topic, key, value in responses:
            if topic.name in unavailable:
                self._defer(topic.name, key, value)
        if doomed:
            self._removal.delete(doomed)
        return delay

    def close(self) -> None:
        """Disconnect, dropping deferred responses."""
        self._plain.close()
        if self._deferred is not None:
            self._deferred.purge(blocking=False)
            self._deferred = None

    def _count(self, returns: list[Return]) -> None:
        for returned in returns:
            counters = self._context.counters
            counters.shared_returned += len(returned.messages)
            counters.drop_shared("sent", (message.filter for message in returned.dropped_sent))
            counters.drop_shared("unreachable", returned.dropped_without_topic)
            counters.drop("dropped_session_ended", returned.client_id, returned.discarded)

    def _offset(self, owned: OwnedPartition) -> TopicPartition:
        census = session_census.encode(owned.ownership.census)
        return TopicPartition(self._topics.session_requests, owned.number, owned.next_offset, census)

    def _return(self, transaction: Transaction, returned: Return) -> None:
        topics = self._topics
        messages = returned.messages
        if returned.client_type == APPLICATION:
            for message in messages:
                topic, headers = returned_record(self._context, message.filter, message.headers)
                transaction.produce(topic, message.value, message.filter.encode(), headers)
            return
        for message in messages:
            transaction.produce(topics.shares, message.value, message.filter.encode(), message.headers)
        # Also before a `cleared`, so that the sink does not count them,
        # and a report of late deliveries does not return them again.
        finished = [message.offset for message in (*messages, *returned.dropped_sent)]
        for start in range(0, len(finished), _ACKED):
            offsets = finished[start : start + _ACKED]
            value, event = persisted_record.encode_event(EventKind.ACKED, offsets)
            transaction.produce(
                topics.persisted, value, persisted_record.encode_key(returned.client_id), event
            )

    def _clear(self, transaction: Transaction, effect: Clear) -> None:
        """Outside the transaction, a stalled owner's event could discard the queue of a later session (I6)."""
        value, headers = persisted_record.encode_event(EventKind.CLEARED, is_counted=not effect.is_leftovers)
        transaction.produce(
            self._topics.persisted, value, persisted_record.encode_key(effect.client_id), headers
        )

    def _store(self, transaction: Transaction, partition: int, effect: Effect) -> None:
        if isinstance(effect, Store):
            value = None if effect.record is None else session_record.encode(effect.record)
            headers = session_record.headers_of(effect.record)
            transaction.produce(self._topics.sessions, value, effect.key, headers, partition)
        elif isinstance(effect, StoreRemoval):
            value = None if effect.due_at_ms is None else removal_record.encode(effect.due_at_ms)
            key = effect.client_id.encode()
            transaction.produce(self._topics.removed_applications, value, key, partition=partition)

    def _responses(self, effect: Effect, now_ms: int) -> Iterator[_Response]:
        topics = self._topics
        if isinstance(effect, Answer):
            topic = node_topic(topics, effect.node, KafkaTopics.session_responses)
            whole = replace(effect.answer, at_ms=now_ms) if type(effect.answer) is Granted else effect.answer
            for answer in parts_of(whole):
                yield topic, effect.client_id.encode(), session_event.encode(answer)
        elif isinstance(effect, Disconnect):
            topic = node_topic(topics, effect.node, KafkaTopics.disconnects)
            yield topic, effect.wanted.client_id.encode(), session_event.encode_disconnect(effect.wanted)
        elif isinstance(effect, Reply):
            key = command_answer.encode_key(effect.answer)
            value = command_answer.encode_value(effect.answer)
            yield topics.of_commands(), key, value

    def _defer(self, topic: str, key: bytes, value: bytes) -> None:
        """Queue a committed response until its topic is back (I11). If it is lost, the client's CONNECT times out."""
        if self._deferred is None:
            self._deferred = new_producer(self._kafka, {"message.max.bytes": MAX_SESSION_RECORD_BYTES})
        try:
            self._deferred.poll(0)
            self._deferred.produce(topic, value, key, 0)
        except (BufferError, KafkaException) as error:
            log.warning("Dropped a response for the unavailable Kafka topic %s: %s", topic, error)
            if isinstance(error, KafkaException) and error.args[0].code() == KafkaError._FATAL:
                self._deferred = None


def parts_of(answer: SessionAnswer) -> list[SessionAnswer]:
    """The answer in parts of bounded size; all but the last are marked as partial."""
    if not isinstance(answer, Granted) or not answer.subscriptions:
        return [answer]
    portions = list(portions_of(answer.subscriptions))
    bare = replace(answer, inbound=(), sent=(), application=None, history=None, is_partial=True)
    partial = [replace(bare, subscriptions=portion) for portion in portions[:-1]]
    return [*partial, replace(answer, subscriptions=portions[-1])]
