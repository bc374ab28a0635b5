"""What processes cost: CPU seconds and memory, read from the kernel."""

from collections.abc import Iterable, Mapping
from contextlib import suppress

import psutil


class CpuMeter:
    """CPU seconds that named processes use from now on; noisy neighbours change it less than throughput."""

    def __init__(self, processes: Mapping[str, int]) -> None:
        self._processes = dict(processes)
        self._start = self._read()

    def seconds(self) -> dict[str, float]:
        """User and system seconds since the start, by name; 0 for a process that has ended."""
        now = self._read()
        return {name: now[name] - self._start[name] if name in now else 0.0 for name in self._processes}

    def _read(self) -> dict[str, float]:
        found = {}
        for name, pid in self._processes.items():
            with suppress(psutil.NoSuchProcess):  # Spark starts short-lived commands
                times = psutil.Process(pid).cpu_times()
                found[name] = times.user + times.system
        return found


_MARKS = {
    "kafka.Kafka": "kafka",
    "valkey-server": "valkey",
    "routing/job.py": "router",
    "routing.worker_daemon": "router's workers",
    "pyspark.daemon": "router's workers",
    "sinks/several.py": "sink",
    "sinks.daemon": "sink's workers",
    "gateway": "gateway",
    "reaper": "reaper",
    "sluicemq": "sluicemq up",
    "admin": "administration",
}
"""Command-line substring → process label; the first match wins."""


def resident_bytes(pid: int) -> int:
    """Resident memory of one process."""
    return int(psutil.Process(pid).memory_info().rss)


def proportional_bytes(pids: Iterable[int]) -> dict[str, int]:
    """The proportional set size (PSS) of each process, by `name pid`."""
    found = {}
    for pid in pids:
        try:
            found[name_of(pid)] = int(psutil.Process(pid).memory_full_info().pss)
        except psutil.NoSuchProcess:
            continue  # It ended meanwhile, and uses nothing.
    return found


def tree_resident_bytes(pid: int) -> int:
    """Resident memory of a process and its descendants; 0 if it has ended."""
    size = 0
    with suppress(psutil.NoSuchProcess):
        for member in tree(pid):
            with suppress(psutil.NoSuchProcess):
                size += resident_bytes(member)
    return size


def tree(pid: int) -> list[int]:
    """A process and all its descendants."""
    root = psutil.Process(pid)
    return [pid, *(child.pid for child in root.children(recursive=True))]


def tree_cpu_seconds(pid: int) -> float:
    """CPU seconds that a process and its descendants have used, including those that have ended."""
    seconds = 0.0
    for member in tree(pid):
        with suppress(psutil.NoSuchProcess):
            times = psutil.Process(member).cpu_times()
            seconds += times.user + times.system + times.children_user + times.children_system
    return seconds


def name_of(pid: int) -> str:
    """A process's label and id: `gateway 4711`."""
    try:
        process = psutil.Process(pid)
        words = process.cmdline()
    except psutil.NoSuchProcess:  # Spark starts short-lived commands
        return f"ended {pid}"
    for mark, name in _MARKS.items():
        if any(mark in word for word in words):
            jvm = " JVM" if any("SparkSubmit" in word for word in words) else ""
            return f"{name}{jvm} {pid}"
    return f"{process.name()} {pid}"
