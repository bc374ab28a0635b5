"""Counts each message that the router drops once, and none that it delivers after all.

A report is not yet a loss. Whatever follows the stored position may be routed again, by this process or another, and
may then be delivered: a topic has returned, a limit was raised, a hook was repaired. So a report counts when the
position passes it, on the router that stores that position.
"""

import threading
from array import array
from bisect import bisect_left
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from prometheus_client.core import CounterMetricFamily, Metric
from prometheus_client.registry import Collector

from routing.supervision.generations import SourceOffsets
from sluicemq.contracts.drop_record import MISSING_TOPIC, REASONS, RETENTION, Drop
from sluicemq.contracts.routed_record import partition_at_source

_HIGHEST_OFFSET = (1 << 63) - 1


class _Source(NamedTuple):
    """Within one, each generation reports in the order of the offsets."""

    reason: str
    missing_topic: str
    partition: int


@dataclass
class _Reports:
    next_offset: int
    """Reports before this are repeats."""
    uncounted: array[int] = field(default_factory=lambda: array("q"))


class DropTally(Collector):
    """The drops since this router started, by reason. Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._totals = dict.fromkeys(REASONS, 0)
        self._reports: dict[_Source, _Reports] = {}
        self._first: SourceOffsets = {}
        self._position: SourceOffsets = {}
        self._missing: Mapping[str, SourceOffsets] = {}
        self._deleted: SourceOffsets = {}

    def add(self, drop: Drop) -> None:
        """Note a report. A message counts once for each topic that is missing, and once for any other reason."""
        if drop.reason not in self._totals:
            return
        source = _Source(drop.reason, drop.target if drop.reason == MISSING_TOPIC else "", drop.partition)
        with self._lock:
            if (reports := self._reports.get(source)) is None:
                first = self._first.get(partition_at_source(drop.partition), 0)
                reports = self._reports[source] = _Reports(first)
            if reports.next_offset <= drop.offset <= _HIGHEST_OFFSET:
                reports.next_offset = drop.offset + 1
                reports.uncounted.append(drop.offset)

    def add_deleted(self, unrouted: SourceOffsets, starts: SourceOffsets) -> None:
        """Count the offsets from the first unrouted ones up to the log's start, except those counted before."""
        with self._lock:
            for partition, start in starts.items():
                first = max(unrouted.get(partition, start), self._deleted.get(partition, 0))
                if first < start:
                    self._totals[RETENTION] += start - first
                    self._deleted[partition] = start

    def take_over(self, position: SourceOffsets) -> None:
        """Continue from a position that another process has stored. It has counted all before that."""
        with self._lock:
            self._reports.clear()
            self._first = self._position = position

    def advance(self, position: SourceOffsets) -> None:
        """This router has stored a position."""
        with self._lock:
            self._position = position
            self._count()

    def follow_missing(self, missing: Mapping[str, SourceOffsets]) -> None:
        """Name the missing topics, each with the offsets from which it would get its messages if it returned.

        The reports about other topics are void: those have returned, or their sessions have ended.
        """
        with self._lock:
            self._missing = missing
            self._reports = {
                source: reports
                for source, reports in self._reports.items()
                if source.reason != MISSING_TOPIC or source.missing_topic in missing
            }
            self._count()

    def totals(self) -> dict[str, int]:
        """The count of every reason."""
        with self._lock:
            self._count()
            return dict(self._totals)

    def collect(self) -> Iterator[Metric]:
        """One series for each reason."""
        family = CounterMetricFamily(
            "sluicemq_router_dropped_records", "Messages that were dropped, by reason.", labels=["reason"]
        )
        for reason, count in self.totals().items():
            family.add_metric([reason], count)
        yield family

    def _count(self) -> None:
        for source, reports in self._reports.items():
            partition = partition_at_source(source.partition)
            end = self._position.get(partition, 0)
            if source.reason == MISSING_TOPIC:
                end = min(end, self._missing.get(source.missing_topic, {}).get(partition, 0))
            passed = bisect_left(reports.uncounted, end)
            self._totals[source.reason] += passed
            del reports.uncounted[:passed]
