"""Turns the records of a changing set of sources into batches.

Idle edges write heartbeats and reports all the time, and each would cost a transaction, behind which other edges'
messages would wait. So such records gather for a moment (I28). A source's next urgent record takes them along.
"""

import math
import time
from collections import deque
from collections.abc import Iterable

from coordinator.intake.consumers import SourceConsumers
from coordinator.intake.records import Entry
from coordinator.intake.sources import Source
from sluicemq.kafka_io import Kafka, Message

_BATCH = 4_000  # entries; a transaction costs about the same whatever it contains
_GATHER_SECONDS_PER_SOURCE = 0.002
_LONGEST_GATHER = 0.5  # seconds


class SourceReader:
    """For one thread at a time."""

    def __init__(self, kafka: Kafka) -> None:
        self._consumers = SourceConsumers(kafka, on_lost=self._read_again)
        self._assigned: set[Source] = set()
        self._fetched: deque[tuple[Source, Message]] = deque()
        """Left for the next batch, because a spool's records have many entries."""
        self._gathered: dict[Source, list[Entry]] = {}
        self._gather_until = 0.0

    def assign(self, sources: Iterable[Source]) -> None:
        """Read these, unless they are paused. One that is new, reloaded or resumed begins at its `next_offset`."""
        now = time.monotonic()
        self._assign({source for source in sources if source.paused_until <= now})

    def poll(self, seconds: float) -> dict[Source, list[Entry]]:
        """The next entries."""
        if self._gathered:
            seconds = max(0.0, min(seconds, self._gather_until - time.monotonic()))
        else:
            self._gather_until = math.inf
        found: dict[Source, list[Entry]] = {}
        for source, entries in self._read(seconds).items():
            unprocessed = self._gathered.pop(source, []) + entries
            if all(map(source.can_wait, entries)):
                self._gathered[source] = unprocessed
            else:
                found[source] = unprocessed
        now = time.monotonic()
        patience = min(len(self._assigned) * _GATHER_SECONDS_PER_SOURCE, _LONGEST_GATHER)
        self._gather_until = min(self._gather_until, now + patience)
        if now >= self._gather_until or sum(map(len, self._gathered.values())) >= _BATCH:
            found |= self._gathered
            self._gathered = {}
        return found

    def _read(self, seconds: float) -> dict[Source, list[Entry]]:
        if not self._fetched:
            self._fetched = deque(self._consumers.fetch(_BATCH, seconds))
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
        self._consumers.close()

    def _read_again(self, sources: set[Source]) -> None:
        everything = self._assigned
        self._assign(everything - sources)
        self._assign(everything)

    def _assign(self, wanted: set[Source]) -> None:
        if removed := self._assigned - wanted:
            self._fetched = deque(
                (source, record) for source, record in self._fetched if source not in removed
            )
            for source in removed:
                self._consumers.remove(source)
                self._gathered.pop(source, None)
        for source in wanted - self._assigned:
            self._consumers.add(source)
        self._assigned = wanted
