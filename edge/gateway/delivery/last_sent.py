"""Keeps a topic's retained and live messages from going backwards on one connection of a persistent session (I9).

A coordinator appends copies of retained messages to the session's log and the router appends live messages, so either
can overtake the other. No I/O; only the most recent topics are remembered.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from contracts.persisted_record import Message
from contracts.retained_record import decode_copy, is_copy
from edge.gateway.subscriptions.local import Subscription

_REMEMBERED = 1_000  # topics; live messages that race with a copy arrive within this many messages


@dataclass(slots=True)
class _Sent:
    """Offsets in one partition of `tbmq.msg.all`."""

    partition: int
    live: int = -1
    """The newest live message."""
    retained: int = -1
    """The newest live message that was published with RETAIN."""
    floor: int = -1
    """The copy sent for a new subscription. Live messages up to here predate that subscription."""


class LastSent:
    """What was sent last, by filter and topic."""

    def __init__(self) -> None:
        self._sent: dict[tuple[str, str], _Sent] = {}

    def is_behind(
        self, message: Message, filters: Mapping[str, Subscription], *, retain: bool = False
    ) -> bool:
        """Whether a message is outdated. If it is not, it is recorded as sent.

        Args:
            message: A live message, or a copy of a retained one.
            filters: The client's matching subscriptions. The message must be outdated for all of them.
            retain: Whether it was published with RETAIN.
        """
        if is_copy(message.source_partition):
            return self._is_copy_behind(message, filters[message.filter])
        offset, is_behind, sent = message.source_offset, True, []
        for filter in filters:
            one = self._entry(filter, message.topic, message.source_partition)
            is_behind &= offset <= one.floor
            sent.append(one)
        if not is_behind:
            for one in sent:
                one.live = max(one.live, offset)
                if retain:
                    one.retained = max(one.retained, offset)
        return is_behind

    def _is_copy_behind(self, message: Message, subscription: Subscription) -> bool:
        copy = decode_copy(message.source_partition, message.source_offset, message.headers)
        sent = self._entry(message.filter, message.topic, copy.partition)
        if sent.floor > copy.offset:
            return True
        if not copy.is_new:
            return sent.retained > copy.offset  # [MQTT-3.8.4-4]
        # What the client received before it made this subscription does not replace the copy [MQTT-3.3.1-9].
        if sent.live >= copy.offset and not subscription.is_newer_than(copy.partition, sent.live):
            return True
        sent.floor = copy.offset
        return False

    def _entry(self, filter: str, topic: str, partition: int) -> _Sent:
        sent = self._sent.pop((filter, topic), None)  # reinserted, so the least recently used comes first
        if sent is None or sent.partition != partition:
            sent = _Sent(partition)
        self._sent[filter, topic] = sent
        if len(self._sent) > _REMEMBERED:
            del self._sent[next(iter(self._sent))]
        return sent
