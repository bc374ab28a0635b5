"""Writes the effects of an owner's batch, together with its offsets, in one transaction."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Sequence

from contracts import (
    command_answer,
    persisted_record,
    removal_record,
    session_census,
    session_event,
    session_record,
)
from contracts.kafka_topics import MAX_SESSION_RECORD_BYTES, KafkaTopic, KafkaTopics
from contracts.ordering import TopicPartitioner
from contracts.persisted_record import EventKind
from contracts.persisted_record import Message as PersistedMessage
from coordinator.node_topics import node_topic
from coordinator.sessions.answers import parts_of
from coordinator.sessions.effects import (
    Answer,
    Disconnect,
    Effect,
    PublishWill,
    Release,
    Reply,
    Store,
    StoreRemoval,
)
from coordinator.sessions.partition import OwnedPartition
from coordinator.sessions.plain_effects import PlainEffects
from coordinator.sessions.topic_removal import TopicRemoval
from coordinator.sessions.will_publications import WillPublications
from coordinator.subscriptions.route_headers import RouteHeaders
from kafkaio import Kafka, KafkaError, KafkaException, Producer, TopicPartition
from kafkaio.clients import new_producer
from kafkaio.destinations import Destinations
from kafkaio.groups.role import GroupBatch
from kafkaio.topics import partition_count
from kafkaio.transactions import Transaction

log = logging.getLogger(__name__)

Decided = list[tuple[OwnedPartition, list[Effect]]]
"""Partitions and their effects."""
Returned = Callable[[Release], Sequence[PersistedMessage]]
_Response = tuple[KafkaTopic, bytes, bytes]
"""Topic, key and value of a record for a gateway or an administrator."""


class Transactions:
    """Turns effects into records."""

    def __init__(
        self,
        kafka: Kafka,
        topics: KafkaTopics,
        partitioner: TopicPartitioner,
        destinations: Destinations,
        returned: Returned | None = None,
        fresh_headers: RouteHeaders | None = None,
    ) -> None:
        """Prepare to write.

        Args:
            kafka: The cluster.
            topics: The names of the Kafka topics.
            partitioner: Of `tbmq.msg.all`, for wills.
            destinations: Knows which response topics are unavailable.
            returned: Finds the messages that an ended session returns to its share groups; None without a store.
            fresh_headers: Finds the in-band routes of wills.

        Raises:
            KafkaNotReadyError: Kafka is unreachable, or a topic is missing.
        """
        self._kafka, self._topics, self._destinations = kafka, topics, destinations
        self._wills = WillPublications(kafka, topics, partitioner, fresh_headers)
        self._plain = PlainEffects(kafka, topics, partition_count(kafka, topics.subscriptions))
        self._plain.prepare()
        self._removal = TopicRemoval(kafka, topics)
        self._returned: Returned = returned or (lambda _: [])
        self._deferred: Producer | None = None

    def commit(self, batch: GroupBatch[OwnedPartition], decided: Decided, decided_at: float) -> None:
        """Write the effects that were decided at `decided_at` (by `time.monotonic`).

        Raises:
            KafkaException, KafkaNotReadyError, StoreUnavailableError: The outcome is unknown; reload the partitions.
        """
        effects = [effect for _, some in decided for effect in some]
        self._removal.remove(effects, decided_at)
        self._plain.write(effects)
        responses = [response for effect in effects for response in self._responses(effect)]
        unavailable = self._destinations.unavailable(topic for topic, _, _ in responses)
        # After the tombstones, so that no dispatcher chooses these members any more (shares/commits.py).
        releases = [(effect, self._returned(effect)) for effect in effects if isinstance(effect, Release)]
        wills = [effect for effect in effects if isinstance(effect, PublishWill)]
        prepared = self._wills.prepare(wills) if wills else None
        with batch.transaction(min(batch.states), [self._offset(one) for one, _ in decided]) as transaction:
            for release, messages in releases:
                self._release(transaction, release, messages)
            for owned, some in decided:
                for effect in some:
                    self._store(transaction, owned.number, effect)
            for topic, key, value in responses:
                if topic.name not in unavailable:
                    transaction.produce(topic.name, value, key, partition=0)
            if prepared is not None:  # last: from here until the commit, later publishes are held back
                self._wills.write(transaction, prepared)
        for topic, key, value in responses:
            if topic.name in unavailable:
                self._defer(topic.name, key, value)

    def close(self) -> None:
        """Disconnect, dropping deferred responses."""
        self._plain.close()
        if self._deferred is not None:
            self._deferred.purge(blocking=False)
            self._deferred = None

    def _offset(self, owned: OwnedPartition) -> TopicPartition:
        census = session_census.encode(owned.ownership.census)
        return TopicPartition(self._topics.session_requests, owned.number, owned.next_offset, census)

    def _release(
        self, transaction: Transaction, release: Release, messages: Sequence[PersistedMessage]
    ) -> None:
        for message in messages:
            transaction.produce(self._topics.shares, message.value, message.filter.encode(), message.headers)
        value, headers = persisted_record.encode_event(EventKind.CLEARED)
        transaction.produce(
            self._topics.persisted, value, persisted_record.encode_key(release.client_id), headers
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

    def _responses(self, effect: Effect) -> Iterator[_Response]:
        topics = self._topics
        if isinstance(effect, Answer):
            topic = node_topic(topics, effect.node, KafkaTopics.session_responses)
            for answer in parts_of(effect.answer):
                yield topic, effect.client_id.encode(), session_event.encode(answer)
        elif isinstance(effect, Disconnect):
            topic = node_topic(topics, effect.node, KafkaTopics.disconnects)
            yield topic, effect.wanted.client_id.encode(), session_event.encode_disconnect(effect.wanted)
        elif isinstance(effect, Reply):
            key, value = command_answer.encode_key(effect.answer), command_answer.encode_value(effect.answer)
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
