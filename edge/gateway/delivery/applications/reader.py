"""One consumer for several APPLICATIONs' topics.

A topic that is added or resumed waits for the fetch in flight, so fetches must be short. On a remote edge, idle
fetches must also be rare. librdkafka cannot change their length, so the consumer is replaced when the need changes.
"""

import asyncio
import logging
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from edge.gateway.delivery.applications.feed import ApplicationFeed
from sluicemq.kafka_io import Kafka, KafkaError, TopicPartition
from sluicemq.kafka_io.batches import Batch, offset_of
from sluicemq.kafka_io.clients import PREFETCHED_RECORDS
from sluicemq.kafka_io.reader import Change, LogReader
from sluicemq.telemetry.background import watched

log = logging.getLogger(__name__)

_QUIET_AFTER = 10.0  # seconds since a topic was last added or resumed, or had a burst
_DENIAL_INTERVAL = 60.0  # seconds between log lines about missing ACLs


@dataclass(slots=True)
class _Entry:
    taker: ApplicationFeed
    next_offset: int
    version: int
    """The version of the change that added the topic; earlier batches are not for this taker."""
    is_paused: bool = False
    has_records: bool = False


class Reader:
    """Use it in the event loop."""

    def __init__(
        self, kafka: Kafka, name: str, settings: Mapping[str, Any], quiet_settings: Mapping[str, Any] | None
    ) -> None:
        """`quiet_settings` replace `settings` while little happens; None to keep one consumer."""
        self._kafka = kafka
        self._name = name
        self._settings = settings
        self._quiet_settings = quiet_settings
        self._loop = asyncio.get_running_loop()
        self._entries: dict[str, _Entry] = {}
        self._consumer: LogReader | None = None
        self._generation = 0
        self._is_quiet = False
        self._timer: asyncio.TimerHandle | None = None
        self._closing: set[asyncio.Future[None]] = set()
        self._log_denial_at = 0.0

    def __len__(self) -> int:
        return len(self._entries)

    def begin(self, topic: str, offset: int, taker: ApplicationFeed) -> None:
        """Read a topic from an offset."""
        self._entries[topic] = _Entry(
            taker, offset, self._responsive().change(Change.ADD, TopicPartition(topic, 0, offset))
        )

    def hold(self, topic: str, is_held: bool) -> None:
        """Pause or resume a topic; records that were already polled still arrive."""
        self._entries[topic].is_paused = is_held
        if not is_held:
            self._responsive().change(Change.RESUME, TopicPartition(topic, 0))
        elif self._consumer is not None:
            self._consumer.change(Change.PAUSE, TopicPartition(topic, 0))

    def rewind(self, topic: str, offset: int) -> None:
        """Resume a topic from an earlier offset; records that were already polled are dropped."""
        taker = self._entries[topic].taker
        self.hold(topic, False)
        self.end(topic)
        self.begin(topic, offset, taker)

    def end(self, topic: str) -> None:
        """Stop reading a topic."""
        del self._entries[topic]
        if self._is_quiet and not self._entries:
            self._disconnect()
        elif self._consumer is not None:
            self._consumer.change(Change.REMOVE, TopicPartition(topic, 0))

    async def stop(self) -> None:
        """Disconnect."""
        if self._timer is not None:
            self._timer.cancel()
        self._disconnect()
        await asyncio.gather(*self._closing)

    def _responsive(self) -> LogReader:
        if self._timer is not None:
            self._timer.cancel()
        if self._quiet_settings is not None:
            self._timer = self._loop.call_later(_QUIET_AFTER, self._become_quiet, self._quiet_settings)
        if self._consumer is not None and not self._is_quiet:
            return self._consumer
        self._is_quiet = False
        return self._reconnect(self._settings)

    def _become_quiet(self, settings: Mapping[str, Any]) -> None:
        self._is_quiet = True
        if self._entries:
            self._reconnect(settings)
        else:
            self._disconnect()

    def _reconnect(self, settings: Mapping[str, Any]) -> LogReader:
        self._disconnect()
        take = partial(self._take, self._generation)
        consumer = self._consumer = LogReader(
            self._kafka, self._name, take, loop=self._loop, overrides=settings
        )
        for topic, entry in self._entries.items():
            entry.version = consumer.change(Change.ADD, TopicPartition(topic, 0, entry.next_offset))
            if entry.is_paused:
                consumer.change(Change.PAUSE, TopicPartition(topic, 0))
        consumer.start()
        return consumer

    def _disconnect(self) -> None:
        if self._consumer is not None:
            closing = watched(self._loop.run_in_executor(None, self._consumer.stop))
            self._closing.add(closing)
            closing.add_done_callback(self._closing.discard)
        self._consumer = None
        self._generation += 1

    def _take(self, generation: int, batch: Batch) -> None:
        if generation != self._generation:
            return
        if any(error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED for error in batch.errors):
            self._log_denial()
        takers: dict[int, ApplicationFeed] = {}
        for record in batch.records:
            entry = self._entries.get(record.topic() or "")
            if entry is not None and entry.version <= batch.version:
                entry.next_offset = offset_of(record) + 1
                entry.has_records = True
                entry.taker.take(record)
                takers[id(entry)] = entry.taker
        for (topic, _), end in batch.ends.items():
            if (entry := self._entries.get(topic)) is not None and entry.version <= batch.version:
                entry.taker.reached(end)
                takers[id(entry)] = entry.taker
        for taker in takers.values():
            taker.pump()
        if len(batch.records) >= PREFETCHED_RECORDS and len(self._entries) > 1:
            self._responsive()  # the fetch after a full queue can lack a topic

    def _log_denial(self) -> None:
        if self._loop.time() >= self._log_denial_at:
            self._log_denial_at = self._loop.time() + _DENIAL_INTERVAL
            unread = [topic for topic, entry in self._entries.items() if not entry.has_records]
            log.error(
                "Kafka denies access to an APPLICATION's topic, so its messages wait there. Grant this node's "
                "principal Read on %s (see `sluicemq topics acls --help`).",
                ", ".join((unread or list(self._entries))[-10:]),
            )
