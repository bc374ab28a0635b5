"""A fleet of impatient devices in reconnect storms, beside peers and a baseline."""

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
)
from bench.fleet.figures import (
    COMPARED_PHASES,
    FIRMWARE_PHASES,
    firmware_figures,
    paced_figures,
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
    allow_files(max(_OPEN_FILES, devices + _SPARE_FILES))  # the brokers inherit the limit
    result = Result("fleet", f"A fleet of {devices:,} impatient devices")
    run = partial(_run, environment, result)
    schedule = Schedule(devices, options.phases, options.limit, quiet_seconds=60 * environment.scale)
    for name in options.variants:
        variant = VARIANTS[name]
        size = min(devices, variant.most_devices or devices)
        own = replace(schedule, devices=size, patience=variant.patience, variant=variant)
        users = own.client_ids
        storm = run(f"{name}, {OURS}", partial(StackBroker, variant=variant, users=users), own)
        peers: dict[str, Callable[[Path], FleetBroker]] = {}
        if options.has_peer and is_installed(MOSQUITTO):
            peers[MOSQUITTO] = partial(MosquittoBroker, variant=variant, users=users)
        if environment.has_hivemq and variant.transport == "tcp":
            peers[HIVEMQ] = HiveMqBroker
        outcomes = {peer: run(f"{name}, {peer}", broker_in, own) for peer, broker_in in peers.items()}
        result.figures += variant_figures(name, storm, outcomes)
    if "paced" in options.comparisons:
        paced = replace(schedule, phases=COMPARED_PHASES, pace=options.pace)
        outcomes = {
            name: run(f"{options.pace}/s, {name}", partial(UpBroker, source=source), paced)
            for name, source in environment.checkouts.items()
        }
        result.figures += paced_figures(outcomes.pop(OURS), outcomes)
    if "firmware" in options.comparisons:
        firmware = replace(schedule, devices=min(devices, _FIRMWARE_DEVICES), phases=FIRMWARE_PHASES)
        outcomes = {OURS: run(f"firmware, {OURS}", partial(UpBroker, source=ROOT), firmware)}
        if options.has_peer and is_installed(MOSQUITTO):
            plain = partial(MosquittoBroker, variant=VARIANTS["plain"], users=())
            outcomes[MOSQUITTO] = run(f"firmware, {MOSQUITTO}", plain, firmware)
        result.figures += firmware_figures(outcomes.pop(OURS), outcomes)
    if "stored-firmware" in options.comparisons:
        stored = int(max(options.stored) * environment.scale)
        environment.notify(f"storing {stored:,} devices")
        result.figures += measure_stored_firmware(environment.folder / "stored", stored, options.limit)
    return result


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
