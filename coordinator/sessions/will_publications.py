"""Publishes the wills that are due.

A will is written in the transaction that deletes it from the owner's state, so it is published exactly once (I8). If
a gateway before 0.2.0 had announced it with `WillBegun`, `tbmq.msg.all` is searched for it first.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import dataclass

from contracts.kafka_topics import KafkaTopics
from contracts.link.port import InboundMessage, Result
from contracts.ordering import TopicPartitioner
from contracts.publish_record import RETAIN_HEADERS
from contracts.wall_clock import epoch_ms
from coordinator.publishing.batch_publisher import BatchPublisher
from coordinator.publishing.records import Prepared
from coordinator.sessions.effects import PublishWill
from kafkaio import Kafka, Message
from kafkaio.offsets import Offsets
from kafkaio.ranges import RangeReader
from kafkaio.records import record_headers
from kafkaio.transactions import Transaction
from sluicemq.formats import headers as h
from sluicemq.formats.headers import WILL

log = logging.getLogger(__name__)

_CLOCK_STEP_MS = 5_000  # by which a clock may be set back between a will's announcement and the will


@dataclass(frozen=True, slots=True)
class PreparedWills:
    """The records to write for a batch's wills."""

    unpublished: list[Prepared]
    to_retain: list[Message]
    """Wills that their nodes had published, but perhaps not retained."""


class WillPublications:
    """For the owner's thread. Methods block, and raise `KafkaException` or `KafkaNotReadyError`."""

    def __init__(
        self, kafka: Kafka, topics: KafkaTopics, partitioner: TopicPartitioner, publisher: BatchPublisher
    ) -> None:
        self._kafka = kafka
        self._topic = topics.publishes
        self._partitioner = partitioner
        self._publisher = publisher

    def prepare(self, wills: Sequence[PublishWill]) -> PreparedWills:
        """Find out which wills are still unpublished, and their routes."""
        published = self._published(wills)
        messages = [_message(will) for will in wills if will.stored.connection.encode() not in published]
        prepared = PreparedWills([], list(filter(_is_retained, published.values())))
        for message, outcome in zip(messages, self._publisher.prepare(messages), strict=True):
            if isinstance(outcome, Result):
                log.warning("Dropping the will of client %r: %s", message.client_id[:200], outcome.error)
            else:
                prepared.unpublished.append(outcome or self._publisher.postpone(message))
        return prepared

    def write(self, transaction: Transaction, prepared: PreparedWills) -> None:
        """Add the prepared records to a transaction."""
        self._publisher.write(transaction, prepared.unpublished)
        for record in prepared.to_retain:
            self._publisher.retain(transaction, record)

    def _published(self, wills: Sequence[PublishWill]) -> dict[bytes, Message]:
        """By connection id, the announced wills that are in the log."""
        begun: dict[int, int] = {}
        for effect in wills:
            at_ms = effect.stored.begun_at_ms
            if at_ms is not None:
                partition = self._partitioner.partition(effect.stored.will.topic.encode())
                begun[partition] = min(at_ms, begun.get(partition, at_ms))
        wanted = {effect.stored.connection.encode() for effect in wills}
        found: dict[bytes, Message] = {}
        offsets = Offsets(self._kafka, committed=False)
        reader = RangeReader(self._kafka)
        for partition, at_ms in begun.items():
            end = offsets.end(self._topic, partition)
            start = offsets.at_time(self._topic, at_ms - _CLOCK_STEP_MS, [partition])[partition]
            for message in reader.records(self._topic, partition, start, end):
                connection = h.first(record_headers(message), WILL)
                if connection in wanted:
                    found[connection] = message
        return found


def _message(effect: PublishWill) -> InboundMessage:
    will = effect.stored.will
    headers = will.published(effect.stored.connection, epoch_ms())
    return InboundMessage(
        will.topic, will.payload, will.qos, RETAIN_HEADERS[True] in headers, headers, effect.client_id
    )


def _is_retained(message: Message) -> bool:
    return RETAIN_HEADERS[True] in record_headers(message)
