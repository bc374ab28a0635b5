"""Measures a node's message rates, CPU and memory."""

from __future__ import annotations

import time
from pathlib import Path
from resource import getpagesize

from contracts.state_record import Rates
from telemetry.counters import Counters, dropped

_STATM = Path("/proc/self/statm")


class RateMeter:
    """Averages over the time since the previous measurement."""

    def __init__(self, counters: Counters) -> None:
        self._counters = counters
        self._at, self._totals = time.monotonic(), self._read()

    def measure(self) -> tuple[Rates, float]:
        """The message rates, and the CPU use in percent of one core."""
        at, totals = time.monotonic(), self._read()
        seconds = max(at - self._at, 1e-3)
        *rates, cpu = (
            round((now - before) / seconds, 1) for now, before in zip(totals, self._totals, strict=True)
        )
        self._at, self._totals = at, totals
        return Rates(*rates), cpu

    def _read(self) -> tuple[float, ...]:
        counters = self._counters
        return counters.publishes, counters.deliveries, dropped(counters.as_dict()), 100 * time.process_time()


def resident_bytes() -> int | None:
    """The process's resident memory; None outside Linux."""
    try:
        return int(_STATM.read_text().split()[1]) * getpagesize()
    except (OSError, ValueError, IndexError):
        return None
