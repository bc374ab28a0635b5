"""Decides what becomes of a message that has its routes: it is published, retained, delayed or rejected.

`Publisher` and `BatchPublisher` differ only in where they wait for the barrier, and in how they write.
"""

from collections.abc import Sequence

from coordinator.publishing.delayed_publisher import DelayedPublisher, SpooledMessage
from coordinator.publishing.delayed_quota import delayed_bytes
from coordinator.publishing.hooked_retention import HookedRetention
from coordinator.publishing.records import Prepared
from coordinator.subscriptions.route_headers import Header
from sluicemq.contracts.link.port import InboundMessage, Result
from sluicemq.contracts.link.publishing import DELAYED_QUOTA_EXCEEDED, RETAINED_QUOTA_EXCEEDED
from sluicemq.contracts.retained_record import Acceptance
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import TopicError
from sluicemq.formats.topics import DELAYED_PREFIX

_new_tuple = tuple.__new__  # a named tuple's own constructor takes twice as long


class PublishDecision:
    """Any thread may use it. It reserves room in the quotas, which lapses if the message is not written."""

    def __init__(self, delaying: DelayedPublisher, retention: HookedRetention) -> None:
        self.delayed_quota = delaying.quota
        self.retention = retention
        self._delaying = delaying

    def decide(
        self,
        message: InboundMessage,
        routes: Header | None,
        version: Sequence[Header],
        *,
        can_wait: bool = False,
    ) -> Prepared | Result:
        """What to write, or why the message is rejected. The headers are those of `Prepared`.

        Raises:
            StillLoadingError: Only with `can_wait`.
        """
        if message.topic.startswith(DELAYED_PREFIX):
            return self._delay(message, can_wait=can_wait)
        came_with_retain = message.retain
        if not came_with_retain:  # [MQTT-3.3.1-8]
            return _new_tuple(Prepared, (message, routes, None, None, version))
        if not self.retention.admit(message, can_wait=can_wait):
            return RETAINED_QUOTA_EXCEEDED
        replaces = self.retention.replaces_value(message)
        accepted = (message.accepted or Acceptance(epoch_ms())) if replaces else None
        return _new_tuple(Prepared, (message, routes, accepted, None, version))

    def _delay(self, message: InboundMessage, *, can_wait: bool) -> Prepared | Result:
        spooled_at_ms = message.published_at_ms if isinstance(message, SpooledMessage) else None
        try:
            slot = self._delaying.slot(message.topic, spooled_at_ms)
        except TopicError as error:
            return Result(str(error))
        if spooled_at_ms is None and not self.delayed_quota.admits(message, can_wait=can_wait):
            return DELAYED_QUOTA_EXCEEDED
        self.delayed_quota.reserve(slot.key, delayed_bytes(message))
        return Prepared(message, slot=slot)
