"""Publishes of wills by their owner: what stands in `tbmq.msg.all` of those that a lost gateway left.

They are written in the transaction that ends the wills in the owner's state, so each is there exactly once, whatever
becomes of the owner. If the lost gateway was about to publish one, the log is searched for it first; the gateway had
said from when on. The router reads committed records alone.
"""

from __future__ import annotations

import logging
import uuid
from collections.abc import Sequence
from dataclasses import dataclass, replace

from contracts import delayed_record, retained_record
from contracts import headers as h
from contracts.kafka_topics import KafkaTopics
from contracts.ordering import TopicPartitioner
from contracts.publish_record import RETAIN_HEADERS
from contracts.record_sizes import record_bytes
from contracts.wall_clock import epoch_ms
from contracts.will_record import WILL
from coordinator.publishing.publications import Publication, publish, retain
from coordinator.sessions.effects import PublishWill
from coordinator.subscriptions.pending_routes import RoutesTooLargeError
from coordinator.subscriptions.route_headers import RouteHeaders
from kafkaio import Kafka, Message
from kafkaio.offsets import Offsets
from kafkaio.ranges import RangeReader
from kafkaio.records import position_of, record_headers
from kafkaio.topics import partition_count
from kafkaio.transactions import Transaction

log = logging.getLogger(__name__)

_CLOCK_STEP_MS = 5_000  # by which a clock may be set back between a will's announcement and the will


@dataclass(frozen=True, slots=True)
class Prepared:
    """What is to be written for wills."""

    publications: list[Publication]
    there: list[Message]
    """Those in `tbmq.msg.all` that their gateways had published, and may not have retained."""
    postponed: list[Publication]
    """Those whose routes do not fit yet. They become delayed messages, which the scheduler retries."""


class WillPublications:
    """Makes records of wills; it blocks."""

    def __init__(
        self,
        kafka: Kafka,
        topics: KafkaTopics,
        partitioner: TopicPartitioner,
        fresh_headers: RouteHeaders | None = None,
    ) -> None:
        """Prepare to publish.

        Args:
            kafka: Bootstrap servers.
            topics: The names of the Kafka topics.
            partitioner: Of `tbmq.msg.all`.
            fresh_headers: Finds in-band routes (I2); None where nobody subscribes.
        """
        self._kafka, self._topics, self._topic = kafka, topics, topics.publishes
        self._partitioner = partitioner
        self._fresh_headers = fresh_headers

    def prepare(self, wills: Sequence[PublishWill]) -> Prepared:
        """What is to be written for these; those that their gateways have published are not published again.

        Raises:
            KafkaException, KafkaNotReadyError: Kafka does not answer.
        """
        there = self._published(wills)
        missing = [effect.kept for effect in wills if effect.kept.connection.encode() not in there]
        now_ms = epoch_ms()
        records = [
            Publication(
                kept.will.topic.encode(), kept.will.payload, kept.will.published(kept.connection, now_ms)
            )
            for kept in missing
        ]
        asked = [
            (kept.will.topic, kept.will.qos, record_bytes(record.topic, record.value, record.headers))
            for kept, record in zip(missing, records, strict=True)
        ]
        found = [None] * len(asked) if self._fresh_headers is None else self._fresh_headers.of(asked)
        prepared = Prepared([], [message for message in there.values() if _is_retained(message)], [])
        for record, routes in zip(records, found, strict=True):
            if isinstance(routes, RoutesTooLargeError):
                prepared.postponed.append(record)
            else:
                prepared.publications.append(replace(record, routes=routes))
        if wills:
            log.info("%d wills of lost connections are published, of %d", len(records), len(wills))
        return prepared

    def write(self, transaction: Transaction, prepared: Prepared) -> None:
        """Add the prepared records to a transaction."""
        if prepared.postponed:
            self._postpone(transaction, prepared.postponed)
        headers = self._fresh_headers
        read = retained_record.subscriptions_header({}) if headers is None else headers.subscriptions_read
        publish(transaction, self._topics, self._partitioner, prepared.publications, read)
        for message in prepared.there:
            published = [one for one in record_headers(message) if one[0] != h.ROUTES]
            will = Publication(message.key() or b"", message.value() or b"", published)
            retain(transaction, self._topics, will, read, position_of(message))

    def _postpone(self, transaction: Transaction, wills: Sequence[Publication]) -> None:
        topic, due = self._topics.delayed, delayed_record.due_header(epoch_ms())
        partitioner = TopicPartitioner(self._partitioner.rules, partition_count(self._kafka, topic))
        for will in wills:
            key = delayed_record.encode_key(will.topic.decode(), uuid.uuid4().hex)
            transaction.produce(
                topic, will.value, key, [*will.headers, due], partitioner.partition(will.topic)
            )

    def _published(self, wills: Sequence[PublishWill]) -> dict[bytes, Message]:
        """By connection, of those whose gateway was about to publish their will: the will that is there."""
        begun: dict[int, int] = {}
        for effect in wills:
            at_ms = effect.kept.begun_at_ms
            if at_ms is not None:
                partition = self._partitioner.partition(effect.kept.will.topic.encode())
                begun[partition] = min(at_ms, begun.get(partition, at_ms))
        wanted = {effect.kept.connection.encode() for effect in wills}
        found: dict[bytes, Message] = {}
        with Offsets(self._kafka, committed=False) as offsets, RangeReader(self._kafka) as reader:
            for partition, at_ms in begun.items():
                end = offsets.end(self._topic, partition)
                start = offsets.at_time(self._topic, at_ms - _CLOCK_STEP_MS, [partition])[partition]
                for message in reader.records(self._topic, partition, start, end):
                    connection = h.first(record_headers(message), WILL)
                    if connection in wanted:
                        found[connection] = message
        return found


def _is_retained(message: Message) -> bool:
    return RETAIN_HEADERS[True] in record_headers(message)
