"""One partition of `tbmq.msg.delayed`: the messages that are waiting in it."""

from __future__ import annotations

import logging

from contracts import delayed_record
from coordinator.delayed.timer_queue import TimerQueue
from kafkaio import Message
from kafkaio.batches import last_per_key
from kafkaio.groups.role import Takeover
from kafkaio.records import position_of, record_headers
from sluicemq.formats.errors import RecordError

log = logging.getLogger(__name__)


class DelayedPartition:
    """A partition that is assigned to this coordinator."""

    def __init__(self, takeover: Takeover, topic: str) -> None:
        """Load it. Raises `KafkaException`."""
        self.number = takeover.partition
        self.timers = TimerQueue()
        self.next_offset = takeover.ends[topic]
        """All records before it are in `timers`."""
        # Batch by batch, because the waiting payloads need not fit into memory.
        for records in takeover.reader.batches(topic, self.number, 0, self.next_offset):
            for message in last_per_key([records]):
                self.take(message)

    def take(self, message: Message) -> None:
        """Apply a record of the partition."""
        _, offset = position_of(message)
        self.next_offset = max(self.next_offset, offset + 1)
        key = message.key() or b""
        value = message.value()
        if value is None:
            self.timers.remove(key)
            return
        try:
            delayed_record.decode_key(key)
            due_ms = delayed_record.decode_due(record_headers(message))
        except RecordError as error:
            log.warning("Skipping delayed record %d:%d: %s", self.number, offset, error)
            return
        self.timers.put(key, due_ms, offset, len(value))
