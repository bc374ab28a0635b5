"""Samples a load's message count and CPU time on the system-wide monotonic clock."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable, Mapping, Sequence

from bench.load.process import Measured
from bench.processes import CpuMeter

Snapshot = tuple[float, int, dict[str, float]]
"""A sample: monotonic time, messages since the load started, and CPU seconds since the recording started."""

_SECONDS_BETWEEN = 0.1


class Recording:
    """A series of samples, starting at construction."""

    def __init__(self, watch: Mapping[str, int], count: Callable[[], int]) -> None:
        """Record a load.

        Args:
            watch: Processes whose CPU seconds to measure; the generator's is added.
            count: How many messages there were so far.
        """
        self._count = count
        self._meter = CpuMeter({**watch, "generator": os.getpid()})
        self.samples: list[Snapshot] = []
        self.note()

    def note(self) -> None:
        """Take a sample."""
        self.samples.append((time.monotonic(), self._count(), self._meter.seconds()))

    async def go_on(self, seconds: float) -> None:
        """Sample until the recording is `seconds` long."""
        until = self.samples[0][0] + seconds
        while time.monotonic() < until:
            await asyncio.sleep(max(0.0, min(_SECONDS_BETWEEN, until - time.monotonic())))
            self.note()

    @property
    def seconds(self) -> float:
        """The time from the first sample to the last."""
        return self.samples[-1][0] - self.samples[0][0]

    def measured(self) -> Measured:
        """The totals from the first sample to the last."""
        return between(self.samples, self.samples[0][0], self.samples[-1][0])


def between(samples: Sequence[Snapshot], since: float, until: float) -> Measured:
    """The totals between two times, interpolated between samples.

    Raises:
        ValueError: The times are outside the recording or out of order.
    """
    if not samples or not samples[0][0] <= since < until <= samples[-1][0]:
        raise ValueError("the interval is empty or was not recorded")
    messages, cpu = _at(samples, since)
    later_messages, later_cpu = _at(samples, until)
    return {
        "messages": later_messages - messages,
        "seconds": until - since,
        "cpu": {name: used - cpu[name] for name, used in later_cpu.items()},
    }


def _at(samples: Sequence[Snapshot], at: float) -> tuple[float, dict[str, float]]:
    after = next(place for place, sample in enumerate(samples) if sample[0] >= at)
    time_after, messages, cpu = samples[after]
    if not after:
        return messages, cpu
    time_before, messages_before, cpu_before = samples[after - 1]
    share = (at - time_before) / (time_after - time_before)
    return (
        messages_before + share * (messages - messages_before),
        {name: cpu_before[name] + share * (used - cpu_before[name]) for name, used in cpu.items()},
    )
