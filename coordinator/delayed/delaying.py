"""A publish to `$delayed/<seconds>/<topic>`, on its way into `tbmq.msg.delayed`."""

from __future__ import annotations

import uuid
from dataclasses import replace

from contracts import delayed_record
from contracts.errors import TopicError
from contracts.ordering import TopicPartitioner
from contracts.wall_clock import epoch_ms
from coordinator.delayed.quota import Quota
from edge.gateway.publish.ingress import Detour
from edge.mqtt.packets import Publish
from edge.mqtt.reason_codes import ReasonCode
from kafkaio import Message
from kafkaio.records import position_of
from telemetry.counters import Counters


class Delaying:
    """Says which may be delayed, and where they go."""

    def __init__(
        self, topic: str, partitioner: TopicPartitioner, counters: Counters, quota: Quota | None
    ) -> None:
        """Args: `topic` is `tbmq.msg.delayed`; without a `quota` any number may wait."""
        self._topic, self._partitioner = topic, partitioner
        self._counters = counters
        self._quota = quota
        self._ends: dict[int, int] = {}  # by partition, behind what is known to stand there

    def refusal(self, packet: Publish) -> ReasonCode | None:
        """Why a publish can't be delayed, which is counted; None when it can."""
        reason = None
        try:
            delayed_record.parse_delayed(packet.topic)
        except TopicError:
            reason = ReasonCode.TOPIC_NAME_INVALID
        else:
            if self._quota is not None and self._quota.is_full:
                reason = ReasonCode.QUOTA_EXCEEDED
        self._counters.delayed_refused += reason is not None
        return reason

    def detour(self, packet: Publish) -> tuple[Publish, Detour]:
        """The message as it will be published, and where it waits.

        Raises:
            TopicError: There was a `refusal`.
        """
        seconds, topic = delayed_record.parse_delayed(packet.topic)
        key = delayed_record.encode_key(topic, uuid.uuid4().hex)
        # One scheduler per ordering key, so messages that are due together keep their order.
        partition = self._partitioner.partition(topic.encode())
        due = delayed_record.due_header(epoch_ms() + seconds * 1_000)
        self._counters.delayed_accepted += 1
        if self._quota is not None:
            self._quota.add(key)
        return replace(packet, topic=topic), Detour(
            self._topic, partition, key, due, lambda message: self._done(key, message)
        )

    def place(self, topic: str) -> tuple[int, int]:
        """Where a message that is begun now will stand: its source partition, and an offset that is not above it."""
        partition = self._partitioner.partition(delayed_record.parse_delayed(topic).topic.encode())
        return delayed_record.SOURCES + partition, self._ends.get(partition, 0)

    def _done(self, key: bytes, message: Message | None) -> None:
        if message is not None:
            partition, offset = position_of(message)
            self._ends[partition] = max(self._ends.get(partition, 0), offset + 1)
        elif self._quota is not None:
            self._quota.remove(key)
