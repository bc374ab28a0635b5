"""Periods of time, and a clock that runs only in some of them."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from itertools import accumulate
from typing import NamedTuple

from tests.chaos.history import NEVER


class Period(NamedTuple):
    """From one time to another."""

    start: float
    end: float

    def overlaps(self, start: float, end: float) -> bool:
        """Whether it has a moment in common with another period."""
        return self.start <= end and start <= self.end


def outside(periods: Iterable[Period]) -> list[Period]:
    """The times from 0 on that none of the periods covers, in order."""
    gaps, covered_until = [], 0.0
    for start, end in sorted(period for period in periods if period.start < period.end):
        if covered_until < start:
            gaps.append(Period(covered_until, start))
        covered_until = max(covered_until, end)
    return [*gaps, Period(covered_until, NEVER)] if covered_until < NEVER else gaps


class Clock:
    """Runs except during its stops."""

    def __init__(self, stops: Iterable[Period]) -> None:
        self.stops = list(stops)
        self._runs = outside(self.stops)
        self._starts = [run.start for run in self._runs]
        self._elapsed = [0.0, *accumulate(run.end - run.start for run in self._runs)]

    def runs(self, start: float, end: float) -> bool:
        """Whether it runs throughout a period."""
        index = bisect_right(self._starts, start) - 1
        return index >= 0 and end <= self._runs[index].end

    def after(self, at: float, seconds: float) -> float:
        """When it has run for so many more seconds, at least one; `NEVER` if it stops for good before that."""
        if at == NEVER:
            return NEVER
        target, index = seconds, bisect_right(self._starts, at) - 1
        if index >= 0:
            target += self._elapsed[index] + min(at, self._runs[index].end) - self._starts[index]
        index = bisect_left(self._elapsed, target) - 1
        return self._starts[index] + target - self._elapsed[index] if index < len(self._runs) else NEVER
