"""The statistics that the standard library lacks. Pure."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass


def percentile(values: Iterable[float], percent: float) -> float:
    """The nearest-rank percentile: the smallest value that at least `percent` % of all do not exceed.

    A value that was measured, never one between two, so p99.9 of a hundred samples is honestly their largest.

    Raises:
        ValueError: There are no values, or `percent` is not in 0 to 100.
    """
    ordered = sorted(values)
    if not ordered or not 0 <= percent <= 100:
        raise ValueError("a percentile needs at least one value, and a percentage from 0 to 100")
    # Rounded first: 99.9 % of 1,000 is 999.0000000000001 in floating point, and would take the 1,000th.
    return ordered[max(0, math.ceil(round(len(ordered) * percent / 100, 9)) - 1)]


def best_quarter(values: Sequence[float]) -> float:
    """The mean of the largest quarter of the values, rounded up to a whole number of them."""
    best = sorted(values)[-math.ceil(len(values) / 4) :]
    return sum(best) / len(best)


@dataclass(frozen=True)
class Sample:
    """A message's send time and latency."""

    sent_at: float
    """Seconds, on the run's clock."""
    latency: float
    """Seconds from the write at the publisher to the read at the subscriber."""
