"""Keeps the last record of each topic in `tbmq.msg.retained` correct, because compaction keeps only that one.

The current record is appended again after a stale one, and an expired message gets a tombstone. The coordinator that
serves the record's node writes at once. Nobody may serve it (the inbox, a stopped node), so the others write after a
random delay, unless the log shows the repair first. A duplicate repair is harmless.
"""

import asyncio
import logging
import random
from collections.abc import Callable

from sluicemq.contracts.retained_record import RetainedRecord, encode_headers
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io import KafkaError, Message
from sluicemq.kafka_io.appender import Appender
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_DELAY = (1.0, 10.0)  # seconds; compaction waits an hour
_CLOCK_SKEW = 60.0  # seconds; a fast clock must not delete another node's message early


class Repairs:
    """Writes and schedules repairs."""

    def __init__(
        self, topic: str, appender: Appender, counters: Counters, serves: Callable[[str], bool]
    ) -> None:
        """`serves` returns whether this coordinator writes a node's publishes."""
        self._topic = topic
        self._appender = appender
        self._counters = counters
        self._serves = serves
        self._loop = asyncio.get_running_loop()
        self._scheduled: dict[str, asyncio.TimerHandle] = {}

    def restore(self, current: RetainedRecord) -> None:
        """Append a topic's current record now."""
        self._counters.retained_put_right += 1
        self._append(current)

    def stale(self, node: str, current: RetainedRecord) -> None:
        """An older record from this node follows the current one."""
        if self._serves(node):
            self.restore(current)
        else:
            self._schedule(0, self.restore, current)

    def expired(self, tombstone: RetainedRecord) -> None:
        """A message has left the view."""
        properties = tombstone.record.properties
        age = (epoch_ms() - (properties.published_at_ms or 0)) / 1_000
        wait = min((properties.message_expiry or 0) - age, 0) + _CLOCK_SKEW
        if wait < 0 or self._serves(tombstone.record.node):
            self._append(tombstone)
        else:
            self._schedule(wait, self._append, tombstone)

    def cancel(self, topic: str) -> None:
        """The topic's last record is correct."""
        if (timer := self._scheduled.pop(topic, None)) is not None:
            timer.cancel()

    def stop(self) -> None:
        """Cancel all repairs; the next coordinator to start finds them again."""
        for topic in list(self._scheduled):
            self.cancel(topic)

    def _schedule(self, wait: float, write: Callable[[RetainedRecord], None], record: RetainedRecord) -> None:
        self.cancel(record.topic)
        wait += random.uniform(*_DELAY)  # noqa: S311 - jitter  # nosec B311
        self._scheduled[record.topic] = self._loop.call_later(wait, write, record)

    def _append(self, record: RetainedRecord) -> None:
        self.cancel(record.topic)
        value = record.record.payload or None  # An empty payload deletes [MQTT-3.3.1-6], [MQTT-3.3.1-7].
        headers = encode_headers(record)
        self._appender.enqueue(self._topic, value, record.topic.encode(), headers, _log_rejection)


def _log_rejection(error: KafkaError | None, _record: Message) -> None:
    if error is not None:
        log.warning("Cannot repair a retained message: %s", error)
