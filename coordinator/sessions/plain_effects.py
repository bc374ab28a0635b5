"""Writes an owner's effects that are not transactional: subscription records.

They are durable before the transaction commits. A crash in between repeats them, which is harmless; the reverse order
could leave routes without a session.
"""

import logging
from collections.abc import Iterable

from coordinator.sessions.effects import Effect, Subscribe, Unsubscribe
from sluicemq.contracts import subscription_record
from sluicemq.contracts.kafka_topics import KafkaTopics, subscription_partition
from sluicemq.contracts.session_subscriptions import record_of
from sluicemq.contracts.shared_record import is_group
from sluicemq.formats.headers import Headers
from sluicemq.kafka_io import Kafka, KafkaError
from sluicemq.kafka_io.writing import Record, Writer

log = logging.getLogger(__name__)


class PlainEffects:
    """One producer for all partitions of an owner."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, subscription_partitions: int) -> None:
        self._topics = topics
        self._partitions = subscription_partitions
        self._writer = Writer(kafka)
        self._writer.connect(topics.subscriptions)

    def write(self, effects: Iterable[Effect], confirmed_at_ms: int) -> None:
        """Write the non-transactional effects, and wait until they are durable.

        Raises:
            KafkaException: Kafka did not acknowledge them in time.
        """
        headers = subscription_record.encode_headers(confirmed_at_ms)
        records = [
            self._record(effect, headers) for effect in effects if isinstance(effect, Unsubscribe | Subscribe)
        ]
        if not records:
            return
        for outcome in self._writer.try_all(records):
            if isinstance(outcome, KafkaError):  # a permanent rejection, so do not retry
                log.warning("Kafka rejected a record that ends a session: %s", outcome)

    def close(self) -> None:
        """Disconnect."""
        self._writer.close()

    def _record(self, effect: Unsubscribe | Subscribe, headers: Headers) -> Record:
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
        return Record(self._topics.subscriptions, key, value, headers, partition)
