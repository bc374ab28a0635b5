"""Replaces this interpreter's clocks, random numbers, threads and sockets, for good."""

import gc
import os
import random
import threading
import time

from tests.simulation.machine import event_loop, identities, sockets, threads
from tests.simulation.machine.scheduler import scheduler

EPOCH = 1_800_000_000.0
"""The wall clock's time when the monotonic one shows 0."""
_READING = 1e-6
"""Reading the monotonic clock takes time, so that no two events have the same and a busy wait ends."""

real_seconds, cpu_seconds, real_exit = time.perf_counter, time.process_time, os._exit
real_time, collect_garbage = time.time, gc.collect
_entropy = random.Random(0)


def install():
    """Call it before importing anything that could keep a reference to the real ones."""
    scheduler.start()
    threads.install()
    sockets.install()
    event_loop.install()
    time.monotonic = time.perf_counter = threading._time = _monotonic
    time.time, time.sleep = _wall_clock, scheduler.sleep
    time.time_ns = lambda: int(_wall_clock() * 1e9)
    time.clock_gettime_ns = lambda _clock: int(scheduler.now * 1e9)
    time.process_time = lambda: scheduler.now / 10
    os.getpid, os._exit = lambda: scheduler.process.pid, exit_process
    os.urandom = random._urandom = _entropy.randbytes
    # A collection could run a finalizer in any process's thread, and would take longer than a whole seed.
    gc.disable()
    gc.collect = gc.enable = gc.unfreeze = lambda: None
    reseed(0)


def reseed(seed):
    """Everything that happens from now on follows from the seed."""
    for name, generator in (("scheduler", scheduler.random), ("entropy", _entropy), ("random", random)):
        generator.seed(f"{seed} {name}")
    identities.restart()


def exit_process(_status):
    """End the current process. The call never returns."""
    scheduler.process.kill()
    scheduler.sleep(None)


def _monotonic():
    scheduler.now += _READING
    return scheduler.now


def _wall_clock():
    return EPOCH + scheduler.now + scheduler.process.clock_offset
