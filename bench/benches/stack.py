"""The startup time and memory of `sluicemq up`, including the admin server."""

import time

from bench.brokers import MOSQUITTO, OURS, Broker, mosquitto
from bench.delivery_stack import deliver
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from bench.processes import CpuMeter, name_of, proportional_bytes, tree
from bench.stacks import PARTITIONS
from bench.up import running_up, wait_for_sink

_SETTLE = 20.0
"""Seconds of idleness before memory is read, so that a batch's start is over."""


def measure_stack(environment: Environment) -> Result:
    """Startup time with an empty and an existing data folder, and idle memory."""
    result = Result("stack", "The embedded stack, `sluicemq up`, two gateways")
    data, flags = environment.folder / "up", ("--partitions", str(PARTITIONS))
    environment.notify("starting on an empty folder")
    with running_up(data, *flags) as fresh:
        ports = tuple(address["port"] for address in fresh.ready["mqtt"])
        deliver(Broker(OURS, ports, fresh.pid), seconds=environment.seconds)
    environment.notify("starting on its data")
    old = (data / "logs" / "sink.log").stat().st_size
    with running_up(data, *flags) as existing:
        wait_for_sink(data, old)
        time.sleep(_SETTLE)
        meter = CpuMeter({name_of(part): part for part in tree(existing.pid)})
        time.sleep(_SETTLE)
        cpu = {name: 100 * used / _SETTLE for name, used in meter.seconds().items()}
        memory = proportional_bytes(tree(existing.pid))
    with mosquitto(environment.folder) as peer:
        peers = {MOSQUITTO: sum(proportional_bytes([peer.pid]).values()) / 2**20 if peer else None}
    total = sum(memory.values()) / 2**20
    result.figures = [
        Figure("memory, idle (sum of PSS)", total, "MiB", at_most(1_650), peers),
        Figure("CPU, idle", sum(cpu.values()), "% of a core", note=_largest(cpu)),
        Figure("READY on an empty folder", fresh.seconds_to_start, "s"),
        Figure("READY on existing data", existing.seconds_to_start, "s", at_most(25.0)),
    ]
    result.details = {"memory_mib": {name: size / 2**20 for name, size in memory.items()}, "cpu_percent": cpu}
    return result


def _largest(cpu: dict[str, float]) -> str:
    largest = sorted(cpu.items(), key=lambda item: -item[1])[:4]
    return ", ".join(f"{name.rpartition(' ')[0]} {percent:.0f}" for name, percent in largest)
