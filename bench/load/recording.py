"""Measures the messages and the CPU time of a running load."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable, Mapping

from bench.load.process import Measured
from bench.processes import CpuMeter


async def record(watch: Mapping[str, int], count: Callable[[], int], seconds: float) -> Measured:
    """How much `count` rises in so many seconds, and the CPU time of the generator and the watched processes."""
    meter = CpuMeter({**watch, "generator": os.getpid()})
    began_at, before = time.monotonic(), count()
    await asyncio.sleep(seconds)
    return {"messages": count() - before, "seconds": time.monotonic() - began_at, "cpu": meter.seconds()}
