"""Measures the messages and the CPU time of a running load."""

import asyncio
import os
import time
from collections.abc import Callable, Mapping

from bench.load.process import Measured
from bench.processes import CpuMeter

_SAMPLE_SECONDS = 0.1


async def record(watch: Mapping[str, int], count: Callable[[], int], seconds: float) -> Measured:
    """How much `count` rises in so many seconds, and the CPU time of the generator and the watched processes.

    `moments` has samples of the monotonic time, the count and the CPU seconds so far.
    """
    meter = CpuMeter({**watch, "generator": os.getpid()})
    moments = [(began_at := time.monotonic(), before := count(), meter.seconds())]
    while (left := began_at + seconds - time.monotonic()) > 0:
        await asyncio.sleep(min(left, _SAMPLE_SECONDS))
        moments.append((time.monotonic(), count(), meter.seconds()))
    ended_at, after, cpu = moments[-1]
    return {"messages": after - before, "seconds": ended_at - began_at, "cpu": cpu, "moments": moments}
