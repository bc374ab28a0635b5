"""The delayed-message scheduler, for the partitions of `tbmq.msg.delayed` that are assigned to this coordinator.

A due message and its tombstone are written in one transaction, so the message is published exactly once. The tombstone
of a cancelled message is fenced in the same way, so no message is both cancelled and published.
"""

import logging
from collections.abc import Callable, Collection
from itertools import islice
from typing import override

from coordinator.context import CoordinatorContext
from coordinator.delayed.timer_queue import TimerQueue
from coordinator.publishing.batch_publisher import BatchPublisher
from coordinator.publishing.records import Prepared
from sluicemq.contracts import delayed_record, publish_record
from sluicemq.contracts.consumer_groups import schedulers_group
from sluicemq.contracts.link.port import InboundMessage, Result
from sluicemq.contracts.retained_record import Acceptance
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message, TopicPartition
from sluicemq.kafka_io.batches import last_per_key
from sluicemq.kafka_io.groups.role import GroupBatch, GroupRole, GroupSpec, Takeover
from sluicemq.kafka_io.groups.worker import GroupWorker
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import position_of, record_headers, size_of
from sluicemq.kafka_io.transactions import Transaction

log = logging.getLogger(__name__)

_BATCH_MESSAGES = 500  # messages per transaction
_BATCH_BYTES = 8 << 20  # they are in memory meanwhile
_IDLE = 0.5  # seconds that a poll may wait; only stopping depends on it
_SEARCH_MS = 500  # between looks at a search of the retained log


class DelayedPartition:
    """The messages that wait in a partition of `tbmq.msg.delayed` that is assigned to this coordinator."""

    def __init__(self, takeover: Takeover, topic: str) -> None:
        """Load it. Raises `KafkaException`."""
        self.number = takeover.partition
        self.timers = TimerQueue()
        self.to_cancel: set[bytes] = set()
        """The keys in `timers` whose cancellation has been requested."""
        self.next_offset = takeover.ends[topic]
        """All records before it are in `timers`."""
        self.paused_until_ms = 0
        # Batch by batch, because the waiting payloads need not fit into memory.
        for records in takeover.reader.batches(topic, self.number, 0, self.next_offset):
            for message in last_per_key([records]):
                self.take(message)

    def take(self, message: Message) -> None:
        """Apply a record of the partition."""
        _, offset = position_of(message)
        self.next_offset = max(self.next_offset, offset + 1)
        key = message.key() or b""
        if message.value() is None:
            if (requested := delayed_record.decode_cancellation(key)) is None:
                self.remove(key)
            elif requested in self.timers:
                self.to_cancel.add(requested)
            return
        try:
            delayed_record.decode_key(key)
            due_ms = delayed_record.decode_due(record_headers(message))
        except RecordError as error:
            log.warning("Skipping delayed record %d:%d: %s", self.number, offset, error)
            return
        self.to_cancel.discard(key)  # that request was for the message which this one replaces
        self.timers.put(key, due_ms, offset, size_of(message))

    def remove(self, key: bytes) -> None:
        """Forget a message whose tombstone is committed."""
        self.timers.remove(key)
        self.to_cancel.discard(key)


class Scheduler(GroupRole[DelayedPartition]):
    """One for each coordinator."""

    def __init__(
        self, context: CoordinatorContext, make_publisher: Callable[[Callable[[], bool]], BatchPublisher]
    ) -> None:
        self._node = context.node
        self._topics = context.topics
        self._counters = context.counters
        spec = GroupSpec(
            name="Delayed-message scheduler",
            kafka=context.kafka,
            group=schedulers_group(self._topics.prefix),
            topic=self._topics.delayed,
            client_id=context.member,
            session_timeout_ms=context.session_timeout_ms,
            is_cut_off=context.is_cut_off,
            transactional_id=lambda number: f"{self._topics.delayed}-{number}",
        )
        self.worker = GroupWorker(spec, self)
        self._publisher = make_publisher(self.worker.stopping.is_set)
        self._reader = RangeReader(context.kafka, is_cancelled=self.worker.stopping.is_set)

    @override
    def load(self, takeover: Takeover) -> DelayedPartition:
        return DelayedPartition(takeover, self._topics.delayed)

    @override
    def idle_seconds(self, states: Collection[DelayedPartition]) -> float:
        due = [
            max(at, state.paused_until_ms) for state in states if (at := state.timers.next_due_ms) is not None
        ]
        return min(max(min(due) - epoch_ms(), 0) / 1_000, _IDLE) if due else _IDLE

    @override
    def process(self, batch: GroupBatch[DelayedPartition]) -> None:
        for number, partition in batch.states.items():
            for record in batch.records.get(number, ()):
                partition.take(record)
            while partition.to_cancel:  # all of them, before any can be published
                cancelled = list(islice(partition.to_cancel, _BATCH_MESSAGES))
                self._finish(batch, partition, cancelled, [delayed_record.CANCELLED], [])
            if epoch_ms() < partition.paused_until_ms:
                continue
            if due := partition.timers.take_due(epoch_ms(), _BATCH_MESSAGES, _BATCH_BYTES):
                batch.changed.add(number)
                self._publish(batch, partition, due)

    def _publish(
        self, batch: GroupBatch[DelayedPartition], partition: DelayedPartition, due: list[tuple[bytes, int]]
    ) -> None:
        records = self._reader.at(self._topics.delayed, partition.number, [offset for _, offset in due])
        for key, offset in due:
            if offset not in records:
                partition.remove(key)
        now_ms = epoch_ms()
        found = {key: self._message(records[offset], now_ms) for key, offset in due if offset in records}
        if self._publisher.undecided(found.values()):  # all of them wait, which keeps their order
            partition.paused_until_ms = now_ms + _SEARCH_MS
            for record in records.values():
                partition.take(record)
            return
        ready: list[Prepared] = []
        for key, outcome in zip(found, self._publisher.prepare(list(found.values())), strict=True):
            if isinstance(outcome, Result):
                log.warning("Dropped the delayed message %r: %s", key[:120], outcome.error)
            else:
                ready.append(outcome)
        self._finish(batch, partition, list(found), [], ready)
        self._counters.delayed_published += len(ready)

    def _finish(
        self,
        batch: GroupBatch[DelayedPartition],
        partition: DelayedPartition,
        keys: list[bytes],
        headers: h.Headers,
        ready: list[Prepared],
    ) -> None:
        """Commit tombstones with these keys and headers, together with the publishes in `ready`."""
        # The offset only fences: a load reads the whole partition.
        position = TopicPartition(self._topics.delayed, partition.number, partition.next_offset)

        def write(transaction: Transaction) -> None:
            for key in keys:
                transaction.produce(self._topics.delayed, None, key, headers, partition.number)
            self._publisher.write(transaction, ready)

        batch.commit([position], write)
        for key in keys:
            partition.remove(key)

    def _message(self, record: Message, now_ms: int) -> InboundMessage:
        topic, _ = delayed_record.decode_key(record.key())
        published = delayed_record.published_headers(record_headers(record), now_ms, self._node)
        headers = [(name, value or b"") for name, value in published]
        try:
            qos = publish_record.decode(topic, b"", headers).qos
        except RecordError:  # from another producer; later stages count and skip it
            qos = 2
        retain = publish_record.RETAIN_HEADERS[True] in headers
        message = InboundMessage(topic.decode(errors="replace"), record.value() or b"", qos, retain, headers)
        if retain:
            message.accepted = Acceptance(delayed_record.decode_due(record_headers(record)), was_due=True)
        return message
