"""A topic's partitions: records, transaction markers, retention and compaction."""

from bisect import bisect_left
from operator import attrgetter
from typing import Any, NamedTuple

from confluent_kafka import TIMESTAMP_CREATE_TIME, TIMESTAMP_LOG_APPEND_TIME

from tests.simulation.machine.scheduler import scheduler
from tests.simulation.machine.system import EPOCH

DEFAULT_SETTINGS = {
    "cleanup.policy": "delete",
    "flush.messages": str(2**63 - 1),
    "max.message.bytes": "1048588",
    "message.timestamp.type": "CreateTime",
    "min.compaction.lag.ms": "0",
    "min.insync.replicas": "1",
    "retention.ms": "604800000",
    "segment.bytes": "1073741824",
    "unclean.leader.election.enable": "false",
}
_OFFSET = attrgetter("offset")


class Entry(NamedTuple):
    """A record, or a transaction's marker."""

    offset: int
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]
    timestamp: tuple[int, int]
    size: int
    transaction: Any
    appended_at: float
    is_marker: bool = False

    @property
    def is_committed(self):
        """Whether a `read_committed` consumer gets it, once it is before the last stable offset."""
        return not self.is_marker and not (self.transaction and self.transaction.is_aborted)


def broker_ms():
    return int((EPOCH + scheduler.now) * 1_000)


class Topic:
    def __init__(self, name, id, partitions, overrides):
        self.name, self.id, self.overrides = name, id, overrides
        self.settings = DEFAULT_SETTINGS | overrides
        self.partitions = []
        self.grow(partitions)

    def grow(self, count):
        self.partitions += [Partition(self, number) for number in range(len(self.partitions), count)]


class Partition:
    def __init__(self, topic, number):
        self.topic, self.number = topic, number
        self.entries = []
        self.journal = []
        """Every entry that it has ever had, for the report of a run."""
        self.start = self.end = 0
        self.fetches = {}
        """Those that wait for a record."""
        self._open = {}
        """The first offset of each open transaction, ascending."""

    def visible_end(self, is_committed):
        """The last stable offset, or the high watermark."""
        return next(iter(self._open.values())) if is_committed and self._open else self.end

    def append(self, key, value, headers, at_ms, size, transaction=None):
        if self.topic.settings["message.timestamp.type"] == "LogAppendTime":
            timestamp = TIMESTAMP_LOG_APPEND_TIME, broker_ms()
        else:
            timestamp = TIMESTAMP_CREATE_TIME, at_ms
        if transaction is not None:
            self._open.setdefault(transaction, self.end)
        return self._add(Entry(self.end, key, value, headers, timestamp, size, transaction, scheduler.now))

    def append_marker(self, transaction):
        self._open.pop(transaction, None)
        timestamp = TIMESTAMP_CREATE_TIME, broker_ms()
        self._add(Entry(self.end, None, None, (), timestamp, 78, transaction, scheduler.now, is_marker=True))

    def notify(self):
        """Answer the fetches that were waiting for what has been appended."""
        for fetch in list(self.fetches):
            fetch.retry()

    def read(self, start, end, most_bytes):
        """Entries from an offset on, and the offset after them. The first may exceed the limit."""
        found, entries = [], self.entries
        for index in range(bisect_left(entries, start, key=_OFFSET), len(entries)):
            entry = entries[index]
            if entry.offset >= end:
                break
            most_bytes -= entry.size
            if found and most_bytes < 0:
                return found, entry.offset
            found.append(entry)
        return found, end

    def committed(self):
        """What a `read_committed` consumer would get."""
        stable = self.visible_end(is_committed=True)
        return [entry for entry in self.entries if entry.offset < stable and entry.is_committed]

    def offset_at(self, at_ms, is_committed):
        """The first offset with this timestamp or a later one; -1 if there is none."""
        end = self.visible_end(is_committed)
        later = (entry.offset for entry in self.entries if entry.timestamp[1] >= at_ms and entry.offset < end)
        return next(later, -1)

    def delete_before(self, offset):
        self.start = max(self.start, min(offset, self.end))
        del self.entries[: bisect_left(self.entries, self.start, key=_OFFSET)]

    def lose_since(self, at):
        """Drop what was appended from then on. Its offsets are used again."""
        while self.entries and self.entries[-1].appended_at >= at:
            self.end = self.entries.pop().offset
        # A transaction whose marker is lost is open again, and nothing will end it.
        self._open = {}
        for entry in self.entries:
            if entry.is_marker:
                self._open.pop(entry.transaction, None)
            elif entry.transaction is not None:
                self._open.setdefault(entry.transaction, entry.offset)

    def compact(self):
        """Keep each key's last committed record, and whatever is too young or not yet stable."""
        old_at = scheduler.now - int(self.topic.settings["min.compaction.lag.ms"]) / 1_000
        stable = self.visible_end(is_committed=True)
        # The cleaner never touches the active segment, which holds at least the last entry.
        old = [entry for entry in self.entries[:-1] if entry.offset < stable and entry.appended_at <= old_at]
        latest = {entry.key: entry for entry in old if entry.is_committed}
        self.entries[: len(old)] = sorted(latest.values(), key=_OFFSET)

    def _add(self, entry):
        self.entries.append(entry)
        self.journal.append(entry)
        self.end += 1
        return entry
