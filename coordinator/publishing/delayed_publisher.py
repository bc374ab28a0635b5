"""Places publishes to `$delayed/<seconds>/<topic>` in `tbmq.msg.delayed`."""

import uuid
from typing import NamedTuple

from coordinator.publishing.delayed_quota import DelayedQuota
from sluicemq.contracts import delayed_record
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.ordering import TopicPartitioner
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.headers import PUBLISHED_AT, first


class DelayedSlot(NamedTuple):
    """What a delayed record adds to its message."""

    key: bytes
    partition: int
    due_header: tuple[str, bytes]


class SpooledMessage(InboundMessage):
    """An edge has acknowledged it from its spool, so the quota cannot reject it and its delay has begun."""

    __slots__ = ()

    @property
    def published_at_ms(self) -> int:
        """When the edge received it."""
        return int(first(self.headers, PUBLISHED_AT) or 0)


class DelayedPublisher:
    """Any thread may use it."""

    def __init__(self, partitioner: TopicPartitioner, quota: DelayedQuota) -> None:
        self._partitioner = partitioner
        self.quota = quota

    def slot(self, delayed_topic: str, since_ms: int | None = None) -> DelayedSlot:
        """A new slot for a topic that starts with `$delayed/`; raises `TopicError`.

        One scheduler serves each ordering key, so messages that are due together keep their order.
        """
        seconds, topic = delayed_record.parse_delayed(delayed_topic)
        return DelayedSlot(
            delayed_record.encode_key(topic, uuid.uuid4().hex),
            self._partitioner.partition(topic.encode()),
            delayed_record.due_header((since_ms or epoch_ms()) + seconds * 1_000),
        )
