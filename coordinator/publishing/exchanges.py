"""Logs the inbound QoS 2 exchanges of persistent sessions, so that each message is published exactly once (I5).

* `q2_begun` is durable before the message is appended. It names the partition and a floor for the message's offset.
* `q2_confirmed` follows the append. Nothing waits for it; it only saves `qos2_recovery` a search.
* The edge logs `q2_released` before PUBCOMP.

The floor is the partition's current end. A cached offset could lie below an earlier use of the packet id through
another node, and recovery would mistake that message for this one.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial

from contracts import delayed_record, session_event
from contracts.kafka_topics import KafkaTopics
from contracts.link.port import Done, InboundMessage, Log, Result
from contracts.session_event import ExchangeBegun, ExchangeConfirmed, SessionEvent
from coordinator.context import CoordinatorContext
from coordinator.publishing.delaying import Delaying
from coordinator.publishing.end_offsets import EndOffsets, Ends
from kafkaio.offsets import Partition


class Exchanges:
    """Holds a message, and its connection's later ones (I3), until its `q2_begun` is durable."""

    def __init__(
        self,
        context: CoordinatorContext,
        delaying: Delaying,
        ends: EndOffsets,
        release: Callable[[InboundMessage], None],
    ) -> None:
        self.queues: dict[str, deque[InboundMessage]] = {}
        """By connection id."""
        self._topics, self._partitioner, self._logs = context.topics, context.partitioner, context.logs
        self._delaying, self._ends, self._release = delaying, ends, release
        self._unlogged: set[InboundMessage] = set()

    def add(self, message: InboundMessage) -> None:
        """Hold a message that begins an exchange, or whose connection is in `queues`."""
        self.queues.setdefault(message.connection_id, deque()).append(message)
        if message.exchange:
            self._unlogged.add(message)
            source = self._source(message.topic)
            self._ends.get([locate(self._topics, source)], partial(self._begin, message, source))

    def confirm(self, message: InboundMessage) -> None:
        """Log that an exchange's message is durable."""
        self._log(message, ExchangeConfirmed(message.connection_id, message.exchange))

    def _source(self, topic: str) -> int:
        if topic.startswith(delayed_record.DELAYED_PREFIX):
            return delayed_record.SOURCES + self._delaying.slot(topic).partition
        return self._partitioner.partition(topic.encode())

    def _begin(self, message: InboundMessage, source: int, ends: Ends) -> None:
        begun = ExchangeBegun(
            message.connection_id, message.exchange, source, ends[locate(self._topics, source)]
        )
        self._log(message, begun, partial(self._begun, message))

    def _begun(self, message: InboundMessage, result: Result) -> None:
        self._unlogged.remove(message)
        queue = self.queues[message.connection_id]
        if result.error is not None:
            queue.remove(message)
        while queue and queue[0] not in self._unlogged:
            self._release(queue.popleft())
        if not queue:
            del self.queues[message.connection_id]
        if result.error is not None:
            message.settle(result)

    def _log(self, message: InboundMessage, event: SessionEvent, done: Done | None = None) -> None:
        self._logs.append(
            Log.SESSION_EVENTS, message.client_id.encode(), session_event.encode(event), (), done
        )


def locate(topics: KafkaTopics, source: int) -> Partition:
    """The Kafka topic and partition that an exchange's `source_partition` stands for."""
    if source >= delayed_record.SOURCES:
        return topics.delayed, source - delayed_record.SOURCES
    return topics.publishes, source
