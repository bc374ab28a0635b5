"""Reads any number of APPLICATIONs' topics, several hundred per consumer."""

from __future__ import annotations

import asyncio
import logging
import time
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from edge.gateway.link.tuning import consumer_settings
from kafkaio import KafkaError, Message, TopicPartition
from kafkaio.batches import Batch
from kafkaio.connection import KafkaConnection
from kafkaio.reader import Change, LogReader

log = logging.getLogger(__name__)

TOPICS_PER_READER = 500
"""A consumer has about five threads, but each of its fetches names all its topics."""
_FETCH_WAIT_MS = 100
"""A new topic waits for the fetch in flight. Reader n waits n times as long, which bounds the rate of idle fetches."""
_LONGEST_FETCH_WAIT_MS = 1_000
_REMOTE_SETTINGS = {  # an edge's link may be metered
    "fetch.wait.max.ms": _LONGEST_FETCH_WAIT_MS,
    "fetch.error.backoff.ms": 1_000,
}
_DENIAL_INTERVAL = 60.0  # seconds between log lines about missing ACLs


class Taker(Protocol):
    """Receives a topic's records."""

    def take(self, record: Message) -> None:
        """The next record, in the order of the topic."""

    def pump(self) -> None:
        """The batch has ended."""


@dataclass(slots=True)
class _Entry:
    reader: LogReader
    taker: Taker
    version: int
    """Of the change that added the topic; earlier batches are not for this taker."""
    has_records: bool = False


class Readers:
    """Assigns each topic to the least loaded reader."""

    def __init__(
        self, kafka: KafkaConnection, topics_per_reader: int = TOPICS_PER_READER, *, is_remote: bool = False
    ) -> None:
        self._overrides = consumer_settings(kafka) | _REMOTE_SETTINGS if is_remote else {}
        self._log_denial_at = 0.0
        self._kafka = kafka
        self._topics_per_reader = topics_per_reader
        self._loads: dict[LogReader, int] = {}
        self._entries: dict[str, _Entry] = {}

    def __len__(self) -> int:
        return len(self._loads)

    def begin(self, topic: str, offset: int, taker: Taker) -> None:
        """Read a topic from an offset. A topic has one taker at a time."""
        reader = min(self._loads, key=self._loads.__getitem__, default=None)
        if reader is None or self._loads[reader] >= self._topics_per_reader:
            reader = self._start_reader(len(self._loads) + 1)
            self._loads[reader] = 0
        self._loads[reader] += 1
        self._entries[topic] = _Entry(
            reader, taker, reader.change(Change.ADD, TopicPartition(topic, 0, offset))
        )

    def hold(self, topic: str, is_held: bool) -> None:
        """Pause or resume a topic; records that were already polled still arrive."""
        entry = self._entries.get(topic)
        if entry is not None:
            entry.reader.change(Change.PAUSE if is_held else Change.RESUME, TopicPartition(topic, 0))

    def end(self, topic: str) -> None:
        """Stop reading a topic."""
        entry = self._entries.pop(topic)
        entry.reader.change(Change.REMOVE, TopicPartition(topic, 0))
        self._loads[entry.reader] -= 1

    async def stop(self) -> None:
        """Stop all readers."""
        await asyncio.gather(*(asyncio.to_thread(reader.stop) for reader in self._loads))

    def _start_reader(self, number: int) -> LogReader:
        # This bounds the prefetch of all topics together; each feed also has its own bounds.
        settings = {
            "fetch.wait.max.ms": min(number * _FETCH_WAIT_MS, _LONGEST_FETCH_WAIT_MS),
            "queued.min.messages": 5_000,
            "queued.max.messages.kbytes": 8_192,
        }
        reader = LogReader(
            self._kafka,
            f"applications-{number}",
            partial(self._take, number),
            loop=asyncio.get_running_loop(),
            overrides=settings | self._overrides,
        )
        reader.start()
        return reader

    def _take(self, number: int, batch: Batch) -> None:
        reader = list(self._loads)[number - 1]
        for error in batch.errors:
            self._explain(error)
        takers: dict[int, Taker] = {}
        for message in batch.records:
            entry = self._entries.get(message.topic() or "")
            if entry is not None and entry.reader is reader and entry.version <= batch.version:
                entry.has_records = True
                entry.taker.take(message)
                takers[id(entry)] = entry.taker
        for taker in takers.values():
            taker.pump()

    def _explain(self, error: KafkaError) -> None:
        if error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED and time.monotonic() >= self._log_denial_at:
            self._log_denial_at = time.monotonic() + _DENIAL_INTERVAL
            unread = [topic for topic, entry in self._entries.items() if not entry.has_records]
            log.error(
                "Kafka denies access to an APPLICATION's topic, so its messages wait there. Grant this node's "
                "principal Read on %s (see `sluicemq topics acls --help`).",
                ", ".join((unread or list(self._entries))[-10:]),
            )
