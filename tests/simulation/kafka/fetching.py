"""A fetch request in the broker, which waits until one of its partitions has something to read."""

from typing import NamedTuple

from tests.simulation.kafka.broker import broker
from tests.simulation.machine.scheduler import scheduler


class Fetched(NamedTuple):
    """One partition's part of the answer."""

    entries: list
    next_offset: int
    is_at_end: bool = False
    """librdkafka reports the end of a partition only for a fetch that began there."""
    valid: range | None = None
    """The log's offsets, if the requested one is outside them."""


class Fetch:
    def __init__(self, offsets, config, *, awaits_end):
        """`awaits_end`: the consumer has use for an empty answer."""
        self._offsets, self._config = offsets, config
        self._is_committed = config.get("isolation.level", "read_committed") == "read_committed"
        self._max_wait = config.get("fetch.wait.max.ms", 500) / 1_000
        self._is_expiring = awaits_end
        self._partitions, self._answer, self._began_at = {}, None, 0.0

    def handle(self, answer):
        self._answer, self._began_at = answer, scheduler.now
        found = ((place, broker.partition(*place)) for place in self._offsets)
        self._partitions = {place: partition for place, partition in found if partition is not None}
        for partition in self._partitions.values():
            partition.fetches[self] = None
        self.retry()
        if self._is_expiring or len(self._partitions) < len(self._offsets):
            scheduler.call_later(self._max_wait, self._complete)

    def expire(self):
        """The consumer wants other partitions, and must wait for this fetch first.

        An idle consumer repeats the same fetch, which the model skips. The answer comes when the latest would have.
        """
        if self._is_expiring:
            return
        self._is_expiring = True
        if self._answer is not None:
            waited = (scheduler.now - self._began_at) % self._max_wait
            scheduler.call_later(self._max_wait - waited, self._complete)

    def retry(self):
        for place, partition in self._partitions.items():
            offset = self._offsets[place]
            if not partition.start <= offset <= partition.end or offset < partition.visible_end(
                self._is_committed
            ):
                self._complete()
                return

    def _complete(self):
        answer, self._answer = self._answer, None
        if answer is None:
            return
        room, result = self._config.get("fetch.max.bytes", 50 << 20), {}
        partitions = list(self._partitions.items())
        scheduler.random.shuffle(partitions)
        for place, partition in partitions:
            del partition.fetches[self]
            if room > 0:
                result[place] = self._read(partition, self._offsets[place], room)
                room -= sum([entry.size for entry in result[place].entries])
        answer(result)

    def _read(self, partition, offset, room):
        if not partition.start <= offset <= partition.end:
            return Fetched(
                [], offset, valid=range(partition.start, partition.visible_end(self._is_committed))
            )
        end = partition.visible_end(self._is_committed)
        if offset >= end:
            return Fetched([], offset, is_at_end=offset == end)
        most_bytes = min(room, self._config.get("fetch.message.max.bytes", 1 << 20), broker.speed.fetch_bytes)
        entries, next_offset = partition.read(offset, end, most_bytes)
        if self._is_committed:
            return Fetched([entry for entry in entries if entry.is_committed], next_offset)
        return Fetched([entry for entry in entries if not entry.is_marker], next_offset)
