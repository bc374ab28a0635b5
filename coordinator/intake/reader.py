"""Finds the uplink topics, and reads a changing set of sources over one consumer."""

from __future__ import annotations

import logging
import re
import threading
import time
from collections import deque
from collections.abc import Iterable

from contracts.kafka_topics import NODE_ID_PATTERN, KafkaTopics
from coordinator.intake.records import Entry
from coordinator.intake.sources import Source
from kafkaio import Kafka, KafkaException, Message, TopicPartition
from kafkaio.batches import READER_SETTINGS, poll_batch
from kafkaio.clients import new_consumer
from kafkaio.offsets import Offsets

log = logging.getLogger(__name__)

_BATCH = 4_000  # entries; a transaction costs about the same whatever it contains
_LISTING_INTERVAL = 2.0  # seconds; only an edge's very first start waits for it
_LISTING_SECONDS_PER_TOPIC = 0.002  # a listing's cost grows with the cluster, so its interval does too
_SETTINGS = READER_SETTINGS | {"enable.partition.eof": False, "queued.max.messages.kbytes": 16_384}


class EdgeDiscovery:
    """Lists Kafka's topics in a thread: an edge can write nothing but its uplink, so it cannot register."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, stopping: threading.Event) -> None:
        self.nodes: frozenset[str] = frozenset()
        """The nodes that have an uplink topic."""
        self.has_listed = False
        self._kafka, self._stopping = kafka, stopping
        self._pattern = re.compile(f"{re.escape(topics.uplink_prefix)}({NODE_ID_PATTERN})")
        self.thread = threading.Thread(target=self._run, name="edge-discovery", daemon=True)

    def _run(self) -> None:
        names: dict[str, int] = {}
        with Offsets(self._kafka, is_cancelled=self._stopping.is_set) as offsets:
            while not self._stopping.is_set():
                try:
                    names = offsets.topics()
                except KafkaException as error:
                    log.debug("Cannot list the uplink topics: %s", error)
                self.nodes = frozenset(found[1] for found in map(self._pattern.fullmatch, names) if found)
                self.has_listed = bool(names)
                self._stopping.wait(max(_LISTING_INTERVAL, len(names) * _LISTING_SECONDS_PER_TOPIC))


class SourceReader:
    """For one thread at a time."""

    def __init__(self, kafka: Kafka) -> None:
        self._consumer = new_consumer(kafka, _SETTINGS, logged=True)
        self._assigned: set[Source] = set()
        self._fetched: deque[tuple[Source, Message]] = deque()
        """Left for the next batch, because a spool's records have many entries."""

    def poll(self, sources: Iterable[Source], seconds: float) -> dict[Source, list[Entry]]:
        """The next entries of these sources. One that is new, reloaded or resumed begins at its `next_offset`."""
        now = time.monotonic()
        self._assign({source for source in sources if source.paused_until <= now})
        if not self._fetched and (batch := poll_batch(self._consumer, _BATCH, seconds)) is not None:
            for error in batch.errors:
                log.warning("The intake is retrying a read: %s", error.str())
            by_partition: dict[object, Source] = {(one.topic, one.partition): one for one in self._assigned}
            self._fetched.extend((by_partition[one.topic(), one.partition()], one) for one in batch.records)
        found: dict[Source, list[Entry]] = {}
        room = _BATCH
        while self._fetched and room > 0:
            source, record = self._fetched.popleft()
            entries = source.read(record)
            found.setdefault(source, []).extend(entries)
            room -= len(entries)
        return found

    def pause(self, source: Source, seconds: float) -> None:
        """Drop what has been fetched of a source, and read it again later."""
        source.paused_until = time.monotonic() + seconds
        self._assign(self._assigned - {source})

    def close(self) -> None:
        """Disconnect."""
        self._consumer.close()

    def _assign(self, wanted: set[Source]) -> None:
        if removed := self._assigned - wanted:
            self._consumer.incremental_unassign([TopicPartition(one.topic, one.partition) for one in removed])
            self._assigned -= removed
            self._fetched = deque(one for one in self._fetched if one[0] not in removed)
        if added := wanted - self._assigned:
            self._consumer.incremental_assign(
                [TopicPartition(one.topic, one.partition, one.next_offset) for one in added]
            )
            self._assigned |= added
