"""A cluster with 100,000 and with 1,000,000 stored devices."""

from collections.abc import Iterator
from dataclasses import asdict, replace
from functools import partial

from bench.environment import Environment
from bench.figures import Figure, Result, at_least, at_most
from bench.fleet.coordinator_start import Start, measure_starts
from bench.fleet.growth import Growth, measure_growth
from bench.fleet.phases import Schedule
from bench.load.connections import allow_files

_PHASES = ("quiet", "router", "kill", "restart")
_OTHER_NODES_DEVICES = 100_000
_OPEN_FILES = 20_000


def measure_fleet_growth(environment: Environment) -> Result:
    """Up to a million offline devices are stored, and 15,000 of them connect, through a restart and two kills."""

    def show(stored: int, line: str) -> None:
        environment.console.print(f"{stored:,} stored, {line}", highlight=False, markup=False, soft_wrap=True)

    options, scale, folder = environment.fleet, environment.scale, environment.folder / "growth"
    allow_files(_OPEN_FILES)
    result = Result("fleet-growth", "Stored devices")
    result.figures += _start_figures(*measure_starts(folder, int(_OTHER_NODES_DEVICES * scale)))
    connected = max(1, int(options.devices * scale))
    schedule = Schedule(connected, _PHASES, options.limit, quiet_seconds=60 * scale, checks_statuses=False)
    for stored in sorted(max(connected, int(size * scale)) for size in options.stored):
        environment.notify(f"storing {stored:,} devices")
        own = replace(schedule, phases=("quiet",)) if stored == connected else schedule
        growth = measure_growth(folder / str(stored), stored, own, partial(show, stored))
        result.details[str(stored)] = asdict(growth)
        result.figures += _size_figures(stored, connected, growth)
    return result


def _start_figures(empty: Start, full: Start) -> Iterator[Figure]:
    name = "a coordinator with other nodes' devices"
    yield Figure(f"{name}: more memory", full.mib - empty.mib, "MiB", at_most(20))
    yield Figure(f"{name}: start", full.seconds, "s", note=f"{empty.seconds:.1f} s without them")


def _size_figures(stored: int, connected: int, growth: Growth) -> Iterator[Figure]:
    title, run = f"{stored:,} stored", growth.run
    yield Figure(f"{title}: start", growth.start_seconds, "s")
    for name, phase in run.phases.items():
        if name == "quiet":
            yield Figure(f"{title}: CPU of the quiet minute", phase.total_cpu_ms * connected / 1e3, "s")
        else:
            yield Figure(f"{title}: {name}", phase.seconds, "s", note=phase.attempts_text)
        yield Figure(f"{title}: longest stall in {name}", growth.stalls[name], "s", at_most(0.25))
    missing = sum(phase.missing for phase in run.phases.values())
    lost = run.lost_readings + (run.lost_commands or 0) + growth.undelivered
    yield Figure(f"{title}: devices missing", missing, "", at_most(0))
    yield Figure(f"{title}: acknowledged messages lost", lost, "", at_most(0))
    yield Figure(f"{title}: status is healthy", growth.is_healthy, "", at_least(1))
    yield from (Figure(f"{title}: memory of {name}", mib, "MiB") for name, mib in growth.mib.items())
    yield from (Figure(f"{title}: {name}", seconds, "s") for name, seconds in growth.tools.items())
