"""Publishes that stand in a Kafka transaction: wills that were left to their owner, and delayed messages that are due.

One with RETAIN stands in `tbmq.msg.retained` by the same transaction, with the place that it has in `tbmq.msg.all`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from contracts import retained_record
from contracts.kafka_topics import KafkaTopics
from contracts.ordering import TopicPartitioner
from contracts.publish_record import RETAIN_HEADERS
from contracts.shared_record import RecordHeaders
from coordinator.subscriptions.route_headers import Header
from kafkaio import KafkaError, Message
from kafkaio.errors import KafkaNotReadyError
from kafkaio.records import position_of
from kafkaio.transactions import Transaction


@dataclass(frozen=True, slots=True)
class Publication:
    """A record for `tbmq.msg.all`."""

    topic: bytes
    value: bytes
    headers: RecordHeaders
    routes: Header | None = None
    """The in-band routes."""

    @property
    def is_retained(self) -> bool:
        """Whether it is to be retained, or deletes what is [MQTT-3.3.1-5], [MQTT-3.3.1-6]."""
        return RETAIN_HEADERS[True] in self.headers


def publish(
    transaction: Transaction,
    topics: KafkaTopics,
    partitioner: TopicPartitioner,
    publications: Sequence[Publication],
    subscriptions_read: Header,
) -> None:
    """Write them within an open transaction.

    Args:
        transaction: Where to write.
        topics: The names of the Kafka topics.
        partitioner: Of `tbmq.msg.all`.
        publications: What is to be published, in order.
        subscriptions_read: How far this gateway has read the subscription log (contracts.retained_record).

    Raises:
        KafkaException, KafkaNotReadyError: Roll the transaction back.
    """
    places: dict[int, tuple[int, int]] = {}

    def durable(number: int, error: KafkaError | None, message: Message) -> None:
        if error is None:
            places[number] = position_of(message)

    retained = [number for number, one in enumerate(publications) if one.is_retained]
    for number, one in enumerate(publications):
        headers = [*one.headers, *([one.routes] if one.routes else [])]
        note = partial(durable, number) if one.is_retained else None
        partition = partitioner.for_producer(one.topic)
        transaction.produce(topics.publishes, one.value, one.topic, headers, partition, on_delivery=note)
    if not retained:
        return
    transaction.flush()
    for number in retained:
        if number not in places:
            raise KafkaNotReadyError("Kafka did not acknowledge a publish that is to be retained")
        one = publications[number]
        retain(transaction, topics, one, subscriptions_read, places[number])


def retain(
    transaction: Transaction,
    topics: KafkaTopics,
    published: Publication,
    subscriptions_read: Header,
    place: tuple[int, int],
) -> None:
    """Write the retained record of what is published, within an open transaction.

    Args:
        transaction: Where to write.
        topics: The names of the Kafka topics.
        published: What was; an empty value deletes.
        subscriptions_read: As `publish` has it.
        place: Partition and offset in `tbmq.msg.all`.
    """
    headers = [*published.headers, subscriptions_read, retained_record.id_header(*place)]
    transaction.produce(topics.retained, published.value or None, published.topic, headers)
