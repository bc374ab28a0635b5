"""Compares the router's triggers: latency, backlog throughput and CPU at a low rate."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from admin.stack.data_folder import DataFolder
from admin.stack.kafka import running_kafka
from admin.stack.router import router_part
from bench.benches.router import Table, prepare_backlog
from bench.environment import Environment
from bench.figures import Bars, Figure, Percentiles, Result
from bench.load.process import ROOT
from bench.processes import CpuMeter, tree
from bench.routed_stream import FILTER, RoutedStream
from bench.router_job import NODES
from bench.stacks import PARTITIONS, with_memory
from bench.statistics import median, percentile
from kafkaio.offsets import Offsets
from routing.supervision.router_log import RouterLog

TRIGGERS = ("realtime", "microbatch", "available-now")
_CONTINUOUS = TRIGGERS[:2]
_ROUTES, _MEMORY = 1_000, "2g"
_WARM_UP, _TRICKLE = 6.0, 15.0
"""Seconds of warm-up and of measurement, at 100 messages a second after the backlog."""
_SECONDS_TO_DRAIN = 400.0
_WARM_UP_SHARE = 0.1
"""The fraction of the backlog that is excluded, to skip startup and JIT compilation."""


@dataclass
class Measured:
    """One trigger's results for each round."""

    rates: list[float] = field(default_factory=list)
    """Messages a second, between the first tenth of the backlog and its end."""
    whole: list[float] = field(default_factory=list)
    """Seconds from the job's start until the backlog is routed."""
    latencies: list[float] = field(default_factory=list)
    """Seconds, over all rounds; empty for available-now."""
    cores: list[float] = field(default_factory=list)
    """Cores that the JVM uses while messages trickle."""


def measure_triggers(environment: Environment) -> Result:
    """A million messages of 256 B for two nodes, and then 100 a second, by each trigger in turn."""
    messages = environment.million
    result = Result("triggers", f"Triggers: {messages:,} messages of 256 B, fan-out 2, then 100 a second")
    environment.stop_stack()
    folder, table = environment.folder / "triggers", Table(_ROUTES)
    found = {trigger: Measured() for trigger in TRIGGERS}
    with running_kafka(folder / "kafka") as (broker, _):
        environment.notify(f"writing {messages:,} messages")
        prepare_backlog(broker.bootstrap, table, messages, [(FILTER, NODES[0])])
        for number in range(min(environment.rounds, 2)):
            for trigger in TRIGGERS:
                directory = folder / f"{trigger}-{number}"
                _measure(broker.bootstrap, table, trigger, directory, messages, found[trigger])
                rate = found[trigger].rates[-1]
                environment.notify(f"round {number + 1}: {trigger} {rate:,.0f} msg/s")
    for trigger, one in found.items():
        result.figures += _figures(trigger, one)
    result.plots = [
        Bars(f"{result.title}: rate", "messages per second", {name: median(one.rates) for name, one in found.items()}),
        Percentiles(
            "Latency through the router by trigger", {name: found[name].latencies for name in _CONTINUOUS}
        ),
    ]  # fmt: skip
    result.details = {
        name: {"rates": one.rates, "whole_s": one.whole, "cores": one.cores} for name, one in found.items()
    }
    return result


def _figures(trigger: str, one: Measured) -> list[Figure]:
    figures = [
        Figure(f"{trigger}: throughput", median(one.rates), "msg/s", note="without the job's start"),
        Figure(f"{trigger}: from the job's start to the backlog's end", median(one.whole), "s"),
    ]
    if one.latencies:
        figures += [
            Figure(f"{trigger}: Kafka to Kafka, p{share:g}", percentile(one.latencies, share) * 1e3, "ms")
            for share in (50.0, 99.0)
        ]
        figures.append(Figure(f"{trigger}: CPU at 100 msg/s", 100 * median(one.cores), "% of a core"))
    return figures


def _measure(kafka: str, table: Table, trigger: str, directory: Path, messages: int, found: Measured) -> None:
    end = _Downlink(kafka, table.topics.downlink(NODES[0]))
    began_at = time.monotonic()
    with _job(kafka, table, trigger, directory) as process:
        soon_at = end.reached(int(messages * _WARM_UP_SHARE), process)
        over_at = end.reached(messages, process)
        found.whole.append(over_at - began_at)
        found.rates.append(messages * (1 - _WARM_UP_SHARE) / (over_at - soon_at))
        if trigger in _CONTINUOUS:
            _trickle(kafka, table, process.pid, found)


def _trickle(kafka: str, table: Table, pid: int, found: Measured) -> None:
    with RoutedStream(kafka, table.topics, NODES[0]) as stream:
        stream.wait_first(60.0)
        time.sleep(_WARM_UP)
        since, meter = time.monotonic(), CpuMeter({"router": pid})
        time.sleep(_TRICKLE)
        until, used = time.monotonic(), meter.seconds()["router"]
        time.sleep(2.0)  # for the last messages to arrive
    found.cores.append(used / (until - since))
    found.latencies += [one.latency for one in stream.samples() if since <= one.sent_at < until]


@contextmanager
def _job(kafka: str, table: Table, trigger: str, directory: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Run the router from the start of the log. Yields the JVM, which is Python's parent."""
    directory.mkdir(parents=True)
    RouterLog(kafka, table.topics).store(None)
    options = ("--topic-prefix", table.topics.prefix, "--trigger", trigger)
    part = with_memory(router_part(DataFolder(directory, lock=-1), kafka, PARTITIONS, options), _MEMORY)
    with (directory / "job.log").open("wb") as log:
        process = subprocess.Popen(
            list(part.command), stdout=log, stderr=log, env={**os.environ, **part.environment}, cwd=ROOT
        )
    try:
        yield process
    finally:
        if process.poll() is None:
            for pid in reversed(tree(process.pid)):
                with suppress(ProcessLookupError):  # the job may be exiting by itself
                    os.kill(pid, signal.SIGKILL)
        process.wait()


class _Downlink:
    """Counts the records appended to a downlink from now on."""

    def __init__(self, kafka: str, name: str) -> None:
        self._offsets = Offsets(kafka)
        self._topic = name
        self._start = self._end()

    def reached(self, count: int, process: subprocess.Popen[bytes]) -> float:
        """Wait for `count` records and return the monotonic time.

        Raises:
            RuntimeError: The wait timed out, or the job exited first.
        """
        deadline = time.monotonic() + _SECONDS_TO_DRAIN
        while (came := self._end() - self._start) < count:
            if time.monotonic() > deadline or (
                process.poll() is not None and came == self._end() - self._start
            ):
                raise RuntimeError(f"{came} of {count} messages were routed")
            time.sleep(0.02)
        return time.monotonic()

    def _end(self) -> int:
        return self._offsets.end(self._topic)
