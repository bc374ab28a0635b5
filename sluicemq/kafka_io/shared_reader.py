"""Reads the topics of several components over one consumer."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Mapping
from itertools import groupby
from typing import Any

from confluent_kafka import Message, TopicPartition

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.batches import Batch
from sluicemq.kafka_io.reader import Change, LogReader

STATE_SETTINGS = {
    "enable.partition.eof": True,
    "fetch.wait.max.ms": 200,  # a topic that is added later waits for the fetch in flight
}
"""For the logs that a node follows besides its messages."""


class SharedReader:
    """Passes each topic's records to its follower in the event loop, where an exception ends the process (I16)."""

    def __init__(self, kafka: Kafka, name: str, overrides: Mapping[str, Any] | None = None) -> None:
        """Create it in the event loop. It connects for the first follower, and disconnects after the last."""
        self.kafka = kafka
        self._loop = asyncio.get_running_loop()
        self._followers: dict[str | None, Callable[[Batch], None]] = {}
        self._reader = LogReader(kafka, name, self._take, loop=self._loop, overrides=overrides)
        self._is_started = False

    def follow(self, topic: str, starts: Mapping[int, int], take: Callable[[Batch], None]) -> None:
        """Read these partitions from these offsets."""
        self._followers[topic] = take
        for partition, offset in starts.items():
            self._reader.change(Change.ADD, TopicPartition(topic, partition, offset))
        if not self._is_started:
            self._is_started = True
            self._loop.call_soon(self._reader.start)  # so that the first fetch has all that are added now

    def unfollow(self, *topics: str) -> None:
        """For shutdown: these topics cannot be followed again. Any thread may call it; it may block."""
        for topic in topics:
            self._followers.pop(topic, None)
        if not self._followers:
            self._reader.stop()

    def _take(self, batch: Batch) -> None:
        parts: defaultdict[str | None, Batch] = defaultdict(lambda: Batch([]))
        for topic, records in groupby(batch.records, Message.topic):
            parts[topic].records.extend(records)
        for partition, end in batch.ends.items():
            parts[partition[0]].ends[partition] = end
        for topic, part in parts.items():
            if take := self._followers.get(topic):
                take(part)
