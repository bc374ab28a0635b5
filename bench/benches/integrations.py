"""A bridge and a batched webhook, beside one APPLICATION and a Mosquitto bridge; and what a dead target costs."""

import asyncio
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from statistics import median

from admin.stack.integrations import SECONDS_TO_START, STARTED, WORKER
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Part, Supervisor
from bench.brokers import MOSQUITTO, OURS, Broker, mosquitto
from bench.environment import Environment
from bench.figures import Figure, Result, at_least, at_most
from bench.load.deliveries import DeliveriesLoad
from bench.load.process import Measured, run
from bench.load.webhooks import WebhookLoad
from bench.processes import resident_bytes
from edge.client import Client
from edge.mqtt.packets import Connect

_APPLICATION, _BRIDGE, _WEBHOOK = "one APPLICATION", "bridge to Mosquitto", "webhook, batches of 500"
_WARM_UP_SECONDS, _TIMEOUT_SECONDS = 60.0, 900.0
_LARGE_MESSAGES, _SETTLE_SECONDS = 300, 10.0
_FILE = """
[bridge.bench]
url = "mqtt://{host}:{remote}"
topics = [{{ filter = "bridged/#" }}, {{ filter = "waiting/#" }}]

[webhook.batches]
url = "http://{host}:{endpoint}"
filters = ["posted/#", "waiting/#"]
batch_size = 500
"""


def measure_integrations(environment: Environment) -> Result:
    """Messages per second through a bridge and a webhook, and a gateway's memory while both are down."""
    result = Result("integrations", "Integrations, QoS 1, 128 B")
    shared, [endpoint] = environment.delivery_stack(), free_ports(1)
    ours, folder = shared.broker, environment.folder / "integrations"
    with Supervisor(folder) as supervisor:
        with _bridged_mosquittos(folder) as (near, remote):
            if near is None or remote is None:
                result.figures.append(Figure(_BRIDGE, None, "msg/s", note="Mosquitto is not installed"))
                return result
            (file := folder / "bench.toml").write_text(
                _FILE.format(host=LOOPBACK, remote=remote.ports[0], endpoint=endpoint)
            )
            command = [
                sys.executable,
                "-m",
                "sluicemq",
                "integrate",
                str(file),
                "--kafka",
                shared.stack.kafka,
            ]
            supervisor.start(
                Part(WORKER, [*command, f"--broker=mqtt://{LOOPBACK}:{ours.subscribe_port}"], (STARTED,))
            )
            supervisor.wait_for(WORKER, STARTED, SECONDS_TO_START)
            processes = ours.processes | remote.processes | {WORKER: supervisor.pid(WORKER)}
            direct = DeliveriesLoad(
                LOOPBACK, ours.ports[0], ours.subscribe_port, "fan-in", processes=processes
            )
            bridged = replace(direct, subscribe_port=remote.ports[0], tree="bridged")
            posted = WebhookLoad(LOOPBACK, ours.ports[0], endpoint, tree="posted", processes=processes)
            peer = replace(bridged, publish_port=near.ports[0])
            rounds = _in_turns(
                environment, {_APPLICATION: direct, _BRIDGE: bridged, _WEBHOOK: posted, MOSQUITTO: peer}
            )
        environment.notify("large messages for both, while their targets are down")
        held = asyncio.run(_held_by_gateway(ours, shared.stack.pid(shared.stack.mqtt[-1].node)))
    errors = sum(abs(run["missing"]) for runs in rounds.values() for run in runs)
    result.figures = [
        *_rate_figures(rounds),
        Figure("a gateway's memory for a dead target, messages of 1 MB", held / 2**20, "MiB", at_most(64)),
        Figure("lost or duplicated", errors, "", at_most(0)),
    ]
    result.details = {"rounds": rounds}
    return result


async def _held_by_gateway(ours: Broker, gateway: int) -> float:
    """The bytes by which the worker's gateway grows for each of the two integrations."""
    before = resident_bytes(gateway)
    client = await Client.connect(LOOPBACK, ours.ports[0], Connect("large"))
    for _ in range(_LARGE_MESSAGES):
        await client.publish("waiting/large", os.urandom(1_000_000), 1)
    await asyncio.sleep(_SETTLE_SECONDS)
    await client.disconnect()
    return (resident_bytes(gateway) - before) / 2


@contextmanager
def _bridged_mosquittos(folder: Path) -> Iterator[tuple[Broker | None, Broker | None]]:
    (folder / "near").mkdir()
    with mosquitto(folder) as remote:
        port = remote.ports[0] if remote else 0
        bridge = f"connection bench\naddress {LOOPBACK}:{port}\ntopic bridged/# out 1"
        with mosquitto(folder / "near", f"allow_anonymous true\n{bridge}") as near:
            yield near, remote


def _in_turns(environment: Environment, loads: dict[str, DeliveriesLoad]) -> dict[str, list[Measured]]:
    environment.notify("warming up")
    run(
        replace(loads[_APPLICATION], warm_up=0, seconds=_WARM_UP_SECONDS * environment.scale),
        _TIMEOUT_SECONDS,
    )
    rounds: dict[str, list[Measured]] = {name: [] for name in loads}
    for number in range(environment.rounds):
        environment.notify(f"round {number + 1}")
        for name, load in loads.items():
            rounds[name].append(run(replace(load, seconds=2 * environment.seconds), _TIMEOUT_SECONDS))
    return rounds


def _rate_figures(rounds: dict[str, list[Measured]]) -> Iterator[Figure]:
    by_round = {name: [_rate(run) for run in runs] for name, runs in rounds.items()}
    rates = {name: median(found) for name, found in by_round.items()}
    direct, peer = rates[_APPLICATION], rates[MOSQUITTO]
    yield Figure(_APPLICATION, direct, "msg/s")
    for name, goal, peers in (
        (_BRIDGE, min(0.5 * peer, 0.8 * direct), {_APPLICATION: direct, MOSQUITTO: peer}),
        (_WEBHOOK, 0.8 * direct, {_APPLICATION: direct}),
    ):
        cpu = sum(run["cpu"][WORKER] for run in rounds[name]) / sum(run["messages"] for run in rounds[name])
        note = f"{cpu * 1e6:.0f} µs of the worker's CPU each"
        compared = {OURS: by_round[name]} | {other: by_round[other] for other in peers}
        yield Figure(name, rates[name], "msg/s", at_least(goal), peers, note, compared)


def _rate(measured: Measured) -> float:
    return float(measured["messages"] / measured["seconds"])
