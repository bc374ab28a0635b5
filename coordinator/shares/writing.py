"""A dispatcher's decisions as Kafka records, within its open transaction."""

from __future__ import annotations

from collections.abc import Iterable

from contracts import persisted_record, shared_record
from contracts.kafka_topics import KafkaTopics
from contracts.persisted_record import EventKind
from coordinator.shares.dispatch import Deliver, Mark, Park, Unpark, Write
from coordinator.shares.partition import DispatchedPartition
from kafkaio.transactions import Transaction


def write_records(
    transaction: Transaction, topics: KafkaTopics, partition: DispatchedPartition, writes: Iterable[Write]
) -> None:
    """Write a partition's decisions and its resulting state."""
    number = partition.number
    for write in writes:
        if isinstance(write, Deliver):
            _deliver(transaction, topics, number, write)
        elif isinstance(write, Park):
            message = write.message
            headers = shared_record.encode_headers(message.headers, number, write.sequence)
            transaction.produce(topics.persisted, message.value, message.group.encode(), headers)
        elif isinstance(write, Unpark):
            kind = EventKind.CLEARED if write.offsets is None else EventKind.ACKED
            value, event = persisted_record.encode_event(kind, write.offsets or ())
            transaction.produce(topics.persisted, value, write.group.encode(), event)
        elif isinstance(write, Mark):
            key = shared_record.encode_state_key(number, write.group)
            transaction.produce(topics.share_states, b"{}" if write.is_parked else None, key, [], number)
    state = shared_record.encode_state(partition.dispatch.state)
    transaction.produce(topics.share_states, state, shared_record.encode_state_key(number), [], number)


def _deliver(transaction: Transaction, topics: KafkaTopics, number: int, write: Deliver) -> None:
    message, member = write.message, write.member
    if write.is_into_session:
        headers = shared_record.encode_headers(message.headers, number, write.sequence)
        transaction.produce(
            topics.persisted, message.value, persisted_record.encode_key(member.client_id), headers
        )
    else:
        headers = shared_record.encode_headers(message.headers, number, write.sequence, member.client_id)
        transaction.produce(topics.share_downlink(member.node), message.value, b"%d" % number, headers)
