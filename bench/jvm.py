"""Measures a JVM's heap and metaspace, and counts a Kafka broker's requests."""

import shutil
import subprocess
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from admin.stack.java import find_java

"""The output format of the serial collector, which the router uses."""
_SECONDS_TO_ANSWER = 120.0
"""A heap of gigabytes takes seconds to collect."""
_COUNTED_TWICE = ("FetchConsumer", "FetchFollower", "AddPartitionsToTxnVerification")


@contextmanager
def kafka_requests(pid: int) -> Iterator[Callable[[], Counter[str]]]:
    """Yields a function that reads how many requests of each kind a broker has served. It needs a JDK."""
    command = [find_java(), str(Path(__file__).with_name("KafkaRequests.java")), str(pid)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as reader:

        def read() -> Counter[str]:
            print(file=reader.stdin, flush=True)
            counts = Counter[str]()
            for meter in reader.stdout.readline().split() if reader.stdout else ():
                kind, _, count = meter.partition("=")
                counts[kind] += 0 if kind in _COUNTED_TWICE else int(count)
            if not counts:
                raise RuntimeError("cannot read Kafka's counters: install a JDK, not only a JRE")
            return counts

        read()
        yield read


def live_heap_bytes(pid: int) -> int | None:
    """Heap usage after a full collection, which leaves everything in the old generation; None without a JDK."""
    if not collect_garbage(pid):
        return None
    used = memory_areas(pid).get("old generation")
    return None if used is None else int(used)


def collect_garbage(pid: int) -> bool:
    """Force a full collection; False without `jcmd`."""
    return _jcmd(pid, "GC.run") is not None


def memory_areas(pid: int) -> dict[str, float]:
    """The used bytes of `metaspace` and `old generation`, without pausing the JVM; empty if `jstat` cannot tell."""
    program = shutil.which("jstat")
    if program is None:
        return {}
    command = [program, "-J-XX:TieredStopAtLevel=1", "-J-Duser.language=en", "-gc", str(pid)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=_SECONDS_TO_ANSWER)
    return used_areas(done.stdout)


def used_areas(said: str) -> dict[str, float]:
    """The same from the output of `jstat -gc PID`, which has `-` for an unknown value."""
    columns: dict[str, str] = dict(zip(*map(str.split, ["", "", *said.splitlines()][-2:]), strict=False))
    found = {"metaspace": columns.get("MU", "-"), "old generation": columns.get("OU", "-")}
    return {area: 1024 * float(kib) for area, kib in found.items() if kib != "-"}


def _jcmd(pid: int, command: str) -> str | None:
    program = shutil.which("jcmd")
    if program is None:
        return None
    done = subprocess.run(
        [program, str(pid), command], check=True, capture_output=True, text=True, timeout=_SECONDS_TO_ANSWER
    )
    return done.stdout
