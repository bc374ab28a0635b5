"""Decodes and deduplicates the records of a shared-subscription topic. No I/O.

A partition's state is committed together with its deliveries, and reloaded if the transaction fails.
"""

from dataclasses import dataclass, field

from coordinator.shares.applications.members import Member
from sluicemq.contracts import publish_record
from sluicemq.contracts.application_shares import GroupDeduplication, is_of_application_share
from sluicemq.contracts.probe_record import is_answer
from sluicemq.contracts.routed_record import decode_route
from sluicemq.contracts.share_strategies import Origin
from sluicemq.contracts.shared_record import RecordHeaders
from sluicemq.formats.errors import RecordError


@dataclass(frozen=True, slots=True)
class GroupMessage:
    """A message that is not a duplicate."""

    source: int
    """Its new source partition (sluicemq.contracts.application_shares.source_of)."""
    offset: int
    """In the shared-subscription topic."""
    qos: int
    """As published."""
    value: bytes
    headers: RecordHeaders
    origin: Origin
    """The strategy's input."""


@dataclass(frozen=True, slots=True)
class Delivery:
    """A message and its recipient."""

    message: GroupMessage
    member: Member

    @property
    def is_into_session(self) -> bool:
        """Whether it goes into the member's own Kafka topic, as its effective QoS is 1 or 2; else to its connection."""
        return min(self.message.qos, self.member.qos) > 0


@dataclass
class GroupPartition:
    """One group's progress in one partition."""

    number: int
    source: int
    next_offset: int = 0
    """Everything before this offset is dispatched."""
    deduplication: GroupDeduplication = field(default_factory=GroupDeduplication)
    unreadable: int = 0
    """The number of invalid records."""
    group: str = ""
    """`$share/<group>/<filter>`."""

    def take(self, offset: int, value: bytes | None, headers: RecordHeaders) -> GroupMessage | None:
        """Take the next record; None for a duplicate, a probe, an invalid record or one for another group."""
        self.next_offset = offset + 1
        if is_answer(headers):
            return None
        try:
            route = decode_route(headers)
            record = publish_record.decode(route.topic.encode(), b"", headers)
        except RecordError:
            self.unreadable += 1
            return None
        if is_of_application_share(route.partition):  # a member has returned it
            if route.filter != self.group:
                return None
        elif self.deduplication.is_repeat(route.partition, route.offset):
            return None
        origin = Origin(record.client_id, route.topic, record.node)
        return GroupMessage(self.source, offset, record.qos, value or b"", headers, origin)
