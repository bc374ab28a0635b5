"""A stack with many stored devices, some of which connect: its start, its failures, and its administration."""

import asyncio
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

import uvloop

from bench.administration import administration
from bench.fleet.backend import Backend
from bench.fleet.brokers import StackBroker
from bench.fleet.devices import Fleet
from bench.fleet.options import Variant
from bench.fleet.outcomes import RunOutcome
from bench.fleet.phases import FLEET, Schedule, run_phases
from bench.fleet.pinger import Pinger
from bench.fleet.retrying import Retries
from bench.fleet.stored import TOPICS, store_fleet
from bench.fleet.waiting import until
from bench.processes import resident_bytes, tree_resident_bytes

_SAMPLE = 200
_LISTS: dict[str, tuple[str, dict[str, str | int | bool]]] = {
    "clients": ("/clients", {}),
    "clients by search": ("/clients", {"search": "fleet-1234"}),
    "clients by time": ("/clients", {"sort": "connected_at_ms", "descending": True}),
    "subscriptions": ("/subscriptions", {}),
    "subscriptions by topic": ("/subscriptions", {"topic": f"{FLEET}/7/commands/set"}),
    "retained": ("/retained", {}),
}


@dataclass
class Growth:
    """What was measured with one number of stored devices."""

    start_seconds: float = 0.0
    mib: dict[str, float] = field(default_factory=dict)
    """Resident memory after the phases, by component; that of several gateways is their sum."""
    run: RunOutcome = field(default_factory=RunOutcome)
    stalls: dict[str, float] = field(default_factory=dict)
    """By phase, the longest wait for a gateway's PINGRESP."""
    undelivered: int = 0
    """Commands to the sample of offline devices."""
    is_healthy: bool = False
    """By `sluicemq status`, at the end."""
    status: str = ""
    """Its output, which also has the counted drops."""
    tools: dict[str, float] = field(default_factory=dict)
    """Seconds for the administration's commands and requests."""


def measure_growth(folder: Path, stored: int, schedule: Schedule, on_line: Callable[[str], None]) -> Growth:
    """Store the devices, start a stack that is sized for them, and run the phases with the first of them."""
    store_fleet(folder, FLEET, stored + _SAMPLE)
    broker, growth, began_at = StackBroker(folder, Variant(), (), stored), Growth(), time.monotonic()
    try:
        broker.start()
        growth.start_seconds = time.monotonic() - began_at
        on_line(f"started in {growth.start_seconds:.0f} s")
        uvloop.run(_run(broker, stored, schedule, growth, on_line))
        for pid, name in broker.processes().items():
            growth.mib[name] = growth.mib.get(name, 0) + tree_resident_bytes(pid) / (1 << 20)
        on_line(f"{growth.undelivered} commands undelivered, MiB {_text(growth.mib)}")
        _administrate(broker, folder, growth)
        on_line(
            f"healthy: {growth.is_healthy}, admin {growth.mib['admin']:.0f} MiB, seconds {_text(growth.tools, 1)}"
        )
        if not growth.is_healthy or growth.run.lost_readings:
            on_line(growth.status)
    finally:
        broker.stop()
    return growth


async def _run(
    broker: StackBroker, stored: int, schedule: Schedule, growth: Growth, on_line: Callable[[str], None]
) -> None:
    def on_phase(line: str) -> None:
        if (name := line.partition(":")[0]) in ("arrival", *schedule.phases):
            growth.stalls[name] = max(pinger.take_longest() for pinger in pingers)
            line += f" | longest stall {growth.stalls[name]:.2f} s"
        on_line(line)

    async def command_sample() -> None:
        backend.start()
        backend.command_each()
        await until(lambda: not backend.unacknowledged, schedule.limit)
        backend.stop()  # the phases use its client id

    pingers = [Pinger(port) for port in broker.listeners.ports]
    for pinger in pingers:
        pinger.start()
    with closing(Fleet(FLEET, _SAMPLE, broker.listeners, Retries(), stored)) as sample:
        backend = Backend(sample)
        await command_sample()
        growth.run = await run_phases(broker, schedule, on_phase)
        await command_sample()
        sample.arrive_within(1)
        await until(lambda: not backend.undelivered_commands(), schedule.limit)
        growth.undelivered = backend.undelivered_commands() + backend.unacknowledged
    for pinger in pingers:
        pinger.stop()
    await asyncio.sleep(0)  # lets their sockets close


def _administrate(broker: StackBroker, folder: Path, growth: Growth) -> None:
    def run(name: str, *arguments: str, check: bool) -> subprocess.CompletedProcess[str]:
        began_at = time.monotonic()
        command = [sys.executable, "-m", "sluicemq", name, "--kafka", broker.stack.kafka, *arguments]
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=check)
        growth.tools[name] = time.monotonic() - began_at
        return done

    began_at = time.monotonic()
    with administration(broker.stack.kafka, TOPICS.prefix, folder / "admin") as admin:
        admin.wait_until_loaded()
        growth.tools["the console's load"] = time.monotonic() - began_at
        growth.tools |= {name: admin.seconds(*request) for name, request in _LISTS.items()}
        growth.mib["admin"] = resident_bytes(admin.pid) / (1 << 20)
    status = run("status", "--once", check=False)
    growth.is_healthy = not status.returncode
    growth.status = status.stdout
    run("backup", str(folder / "backup"), "--store", broker.stack.store or "", check=True)


def _text(values: dict[str, float], digits: int = 0) -> str:
    return ", ".join(f"{name} {value:.{digits}f}" for name, value in values.items())
