"""Writes an owner's effects that are not transactional: subscription records.

They are durable before the transaction commits. A crash in between repeats them, which is harmless; the reverse order
could leave routes without a session.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable

from contracts import subscription_record
from contracts.kafka_topics import KafkaTopics, subscription_partition
from contracts.session_subscriptions import record_of
from contracts.shared_record import is_group
from coordinator.sessions.effects import Effect, Subscribe, Unsubscribe
from kafkaio import Kafka, KafkaError, Message
from kafkaio.producing import BatchWriter

log = logging.getLogger(__name__)


class PlainEffects:
    """One producer for all partitions of an owner."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, subscription_partitions: int) -> None:
        self._topics = topics
        self._partitions = subscription_partitions
        self._writer = BatchWriter(kafka)
        self._writer.connect([topics.subscriptions])

    def write(self, effects: Iterable[Effect]) -> None:
        """Write the non-transactional effects, and wait until they are durable.

        Raises:
            KafkaException, KafkaNotReadyError: Kafka did not acknowledge them in time.
        """
        wanted = [effect for effect in effects if isinstance(effect, Unsubscribe | Subscribe)]
        if not wanted:
            return
        with self._writer.batch() as produce:
            for effect in wanted:
                self._produce(produce, effect)

    def close(self) -> None:
        """Disconnect."""
        self._writer.close()

    def _produce(self, produce: Callable[..., None], effect: Unsubscribe | Subscribe) -> None:
        value = None
        if isinstance(effect, Subscribe):
            is_online = not is_group(effect.subscription.filter)  # only group members can be offline
            record = record_of(
                effect.client_id, effect.node, effect.subscription, effect.kind, online=is_online
            )
            filter = effect.subscription.filter
            value = subscription_record.encode_value(record)
        else:
            filter = effect.filter
        key = subscription_record.encode_key(effect.client_id, filter)
        partition = subscription_partition(filter, self._partitions)
        produce(self._topics.subscriptions, value, key, partition=partition, on_delivery=_log_rejection)


def _log_rejection(error: KafkaError | None, _: Message) -> None:
    if error is not None:  # a permanent rejection, so do not retry
        log.warning("Kafka rejected a record that ends a session: %s", error)
