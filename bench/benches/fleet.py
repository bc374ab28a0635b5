"""A fleet of impatient devices in reconnect storms, beside peers, fixed paces and a release."""

import tempfile
from collections.abc import Callable
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path

import uvloop

from bench.brokers import HIVEMQ, MOSQUITTO, OURS, is_installed
from bench.environment import Environment
from bench.figures import Result
from bench.fleet.brokers import (
    FleetBroker,
    HiveMqBroker,
    MosquittoBroker,
    StackBroker,
    UpBroker,
    export_commit,
)
from bench.fleet.figures import (
    BROADCAST_PHASES,
    COMPARED_PHASES,
    FIRMWARE_PHASES,
    broadcast_figures,
    pace_figures,
    release_figures,
    variant_figures,
)
from bench.fleet.options import VARIANTS
from bench.fleet.outcomes import RunOutcome
from bench.fleet.phases import Schedule, run_phases
from bench.fleet.stored_firmware import measure_stored_firmware
from bench.load.connections import allow_files
from bench.load.process import ROOT

_OPEN_FILES = 20_000
_SPARE_FILES = 1_000
_FIRMWARE_DEVICES = 1_000


def measure_fleet(environment: Environment) -> Result:
    """15,000 impatient devices arrive at once, get commands, and return after outages and restarts."""
    options = environment.fleet
    devices = max(1, int(options.devices * environment.scale))
    environment.stop_stack()
    allow_files(max(_OPEN_FILES, devices + _SPARE_FILES))  # the brokers inherit the limit
    result = Result("fleet", f"A fleet of {devices:,} impatient devices")
    run = partial(_run, environment, result)
    schedule = Schedule(devices, options.phases, options.limit, quiet_seconds=60 * environment.scale)
    storms = {}
    for name in options.variants:
        variant = VARIANTS[name]
        size = min(devices, variant.most_devices or devices)
        own = replace(schedule, devices=size, patience=variant.patience, variant=variant)
        users = own.client_ids
        storms[name] = run(f"{name}, {OURS}", partial(StackBroker, variant=variant, users=users), own)
        peers: dict[str, Callable[[Path], FleetBroker]] = {}
        if options.has_peer and is_installed(MOSQUITTO):
            peers[MOSQUITTO] = partial(MosquittoBroker, variant=variant, users=users)
        if environment.has_hivemq and variant.transport == "tcp":
            peers[HIVEMQ] = HiveMqBroker
        outcomes = {peer: run(f"{name}, {peer}", broker_in, own) for peer, broker_in in peers.items()}
        result.figures += variant_figures(name, storms[name], outcomes)
    schedule = replace(schedule, phases=COMPARED_PHASES)
    if "pace" in options.comparisons:
        plain = partial(StackBroker, variant=VARIANTS["plain"], users=())
        paced = {pace: run(f"{pace}/s", plain, replace(schedule, pace=pace)) for pace in options.paces}
        result.figures += pace_figures(storms.get("plain", RunOutcome()), paced)
    if "release" in options.comparisons:
        schedule = replace(schedule, pace=options.release_pace)
        source = export_commit(options.release, environment.folder / "release")
        ours = run(f"{schedule.pace}/s, this tree", partial(UpBroker, source=ROOT), schedule)
        release = run(f"{schedule.pace}/s, {options.release}", partial(UpBroker, source=source), schedule)
        result.figures += release_figures(options.release, ours, release)
    _compare_broadcasts(environment, result, devices)
    if "stored-firmware" in options.comparisons:
        stored = int(max(options.stored) * environment.scale)
        environment.notify(f"storing {stored:,} devices")
        result.figures += measure_stored_firmware(environment.folder / "stored", stored, options.limit)
    return result


def _compare_broadcasts(environment: Environment, result: Result, devices: int) -> None:
    options = environment.fleet
    for name, size, phases in (
        ("broadcasts", devices, BROADCAST_PHASES),
        ("firmware", min(devices, _FIRMWARE_DEVICES), FIRMWARE_PHASES),
    ):
        if name not in options.comparisons:
            continue
        brokers: dict[str, Callable[[Path], FleetBroker]] = {OURS: partial(UpBroker, source=ROOT)}
        if options.has_peer and is_installed(MOSQUITTO):
            brokers[MOSQUITTO] = partial(MosquittoBroker, variant=VARIANTS["plain"], users=())
        if name == "broadcasts":  # an image for so many devices stops that release's router
            source = export_commit(options.broadcast_release, environment.folder / "broadcast-release")
            brokers[options.broadcast_release] = partial(UpBroker, source=source)
        schedule = Schedule(
            size, phases, options.limit, quiet_seconds=60 * environment.scale, has_persistent_bystander=True
        )
        runs = {
            who: _run(environment, result, f"{name}, {who}", broker, schedule)
            for who, broker in brokers.items()
        }
        result.figures += broadcast_figures(name, runs.pop(OURS), runs)


def _run(
    environment: Environment,
    result: Result,
    title: str,
    broker_in: Callable[[Path], FleetBroker],
    schedule: Schedule,
) -> RunOutcome:
    """Run a fleet on a new broker, and add the outcome to the result's details."""

    def show(line: str) -> None:
        environment.console.print(f"{title}, {line}", highlight=False, markup=False, soft_wrap=True)

    environment.notify(f"starting: {title}")
    broker = broker_in(Path(tempfile.mkdtemp(prefix="fleet-", dir=environment.folder)))
    try:
        broker.start()
        outcome = uvloop.run(run_phases(broker, schedule, show))
    finally:
        broker.stop()
    result.details[title] = asdict(outcome)
    return outcome
