"""Decides what is retained while there are transformations (ADR 64).

A publish with RETAIN then stores only a notice. The router hands back what the transformations have made of its value.
"""

from coordinator.context import CoordinatorContext
from coordinator.publishing.records import HookedMessage, Prepared
from coordinator.retained.quota import RetainedQuota
from sluicemq.contracts.hooked_record import HookedRecord, deletion_of, is_transformable
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.retained_record import RetainedRecord


class HookedRetention:
    """It writes nothing, but reserves room in the quota."""

    def __init__(self, context: CoordinatorContext, quota: RetainedQuota) -> None:
        self._context = context
        self._quota = quota

    def is_left_to_hooks(self, publish: Prepared) -> bool:
        """Whether it is to be retained, but must pass transformations first."""
        if publish.accepted is None or not publish.message.retain or not self._may_have_transformations():
            return False
        return is_transformable(publish.message.topic) and not isinstance(publish.message, HookedMessage)

    def admit(self, message: InboundMessage, *, can_wait: bool = False) -> bool:
        """As `RetainedQuota.admit`. A transformed value counts together with its original."""
        stamp = message.stamp if isinstance(message, HookedMessage) else None
        return self._quota.admit(message, can_wait=can_wait, stamp=stamp)

    def replaces_value(self, message: InboundMessage) -> bool:
        """For an admitted message. If the quota has cleared its RETAIN, its topic's value is outdated all the same."""
        return message.retain or self._quota.has_value(message.topic)

    def records_of(self, hooked: HookedRecord) -> list[RetainedRecord]:
        """The records that store what the transformations have made of a value. Above the quota, they delete."""
        if hooked.reviewed_topic is not None:
            return self._after_review(hooked.reviewed_topic, hooked.result)
        if self._is_overtaken(hooked.result):
            return []
        message = HookedMessage(hooked)
        self.admit(message)
        if message.retain:
            return [hooked.result]
        return [deletion_of(hooked.result, message.topic)] if self.replaces_value(message) else []

    def _after_review(self, topic: str, result: RetainedRecord) -> list[RetainedRecord]:
        """The value that is stored under this topic has passed other transformations."""
        view = self._quota.view
        reviewed = view.get(topic)
        if reviewed is None or (reviewed.partition, reviewed.offset) != (result.partition, result.offset):
            return []  # it has been replaced or deleted meanwhile
        if topic == result.topic:
            return [result]  # it has its room, which a full quota must not take away
        deletion = deletion_of(result, topic)
        if (present := view.get(result.topic)) is not None and not view.withholds(present):
            return [deletion]
        return [deletion, result]

    def _is_overtaken(self, result: RetainedRecord) -> bool:
        """Whether it is from before partitions were added, and its topic has a value from afterwards."""
        present = self._context.partitioner.partition(result.topic.encode())
        stored = self._quota.view.winner(result.topic) if result.partition != present else None
        return stored is not None and stored.partition == present

    def _may_have_transformations(self) -> bool:
        if self._quota.allowance.is_loading:  # the announcement is in the log that is being loaded
            return self._context.topics.hooked in self._context.topic_cache.names
        return bool(self._quota.view.transformations)
