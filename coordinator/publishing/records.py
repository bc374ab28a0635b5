"""Builds the Kafka records of a publish, for the plain and the transactional writer alike."""

from collections.abc import Sequence
from typing import NamedTuple

from coordinator.publishing.delayed_publisher import DelayedSlot
from coordinator.subscriptions.route_headers import Header
from sluicemq.contracts.hooked_record import HookedRecord
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.ordering import TopicPartitioner
from sluicemq.contracts.publish_record import encode_headers
from sluicemq.contracts.retained_record import Acceptance
from sluicemq.formats.headers import ROUTES, WILL, Headers


class HookedMessage(InboundMessage):
    """What hooks have made of a message. It passes none again."""

    __slots__ = ("source", "stamp")

    def __init__(self, hooked: HookedRecord) -> None:
        record = hooked.result.record
        super().__init__(
            record.topic, record.payload, record.qos, record.retain, encode_headers(record), record.client_id
        )
        self.accepted = hooked.result.accepted
        self.source = hooked.source
        self.stamp = hooked.result.stamp
        """Set if it is to be retained."""


class Prepared(NamedTuple):
    """A message that is ready to be written."""

    message: InboundMessage
    routes: Header | None = None
    accepted: Acceptance | None = None
    """Set if it replaces its topic's retained value. If the quota has cleared its RETAIN, it deletes that value."""
    slot: DelayedSlot | None = None
    """Set if it goes to `tbmq.msg.delayed`."""
    version: Sequence[Header] = ()
    """`PendingRoutes.version` for `routes`."""


class PublishRecords:
    """Any thread may use it."""

    def __init__(self, topics: KafkaTopics, partitioner: TopicPartitioner) -> None:
        self._publishes = topics.publishes
        self._delayed = topics.delayed
        self._partition = partitioner.for_producer

    def of(
        self,
        message: InboundMessage,
        routes: Header | None,
        slot: DelayedSlot | None = None,
        version: Sequence[Header] = (),
    ) -> tuple[str, bytes, Headers, int]:
        """The Kafka topic, key, headers and partition of a message. With a slot, it is a delayed one."""
        headers = [*message.headers, *version] if version else message.headers
        if slot is not None:
            return self._delayed, slot.key, [*headers, slot.due_header], slot.partition
        key = message.topic.encode()
        return self._publishes, key, [*headers, routes] if routes else headers, self._partition(key)


def retained_headers(headers: Headers, accepted: Acceptance) -> Headers:
    """The headers of a publish's retained record, except for its id."""
    return [*(header for header in headers if header[0] not in (WILL, ROUTES)), accepted.header]
