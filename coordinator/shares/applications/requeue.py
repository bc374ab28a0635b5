"""Addresses a message that a member was not sent to its shared-subscription topic, marked for its group."""

from coordinator.context import CoordinatorContext
from sluicemq.contracts.application_shares import source_of
from sluicemq.contracts.link.application_shares import parse_group
from sluicemq.contracts.shared_record import RecordHeaders, encode_dispatched


def returned_record(
    context: CoordinatorContext, group: str, headers: RecordHeaders
) -> tuple[str, RecordHeaders]:
    """The Kafka topic and the headers with which a message returns to its group, whose name is the key."""
    topic = context.topics.application_share(parse_group(group).filter)
    # It is written once, so no reader deduplicates it, and its offset can be any.
    return topic, encode_dispatched(headers, source_of("", context.node, 0), 0, group)
