"""100,000 idle connections over the gateways, and how fast a dead gateway's clients return."""

import signal
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from admin.stack.embedded import StackOptions, embedded_stack
from admin.stack.ports import LOOPBACK
from bench.brokers import mosquitto
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from bench.load.connections import allow_files
from bench.load.fleet import FleetLoad
from bench.load.process import LoadError, Measured, run
from bench.processes import resident_bytes
from bench.statistics import percentile

_CLIENTS = 100_000
_GATEWAYS = 7  # so that the survivors stay below a limit of 20,000 open files per process
_IDLE_SECONDS = 40.0
_TIMEOUT_SECONDS = 600.0
_PEER = "mosquitto"


@dataclass(frozen=True)
class _Fleets:
    """One running generator per node."""

    loads: Sequence[FleetLoad]
    results: Sequence[Future[Measured]]

    def wait_until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            for result in self.results:
                if result.done():
                    raise LoadError(f"a generator ended early: {result.exception()}")
            time.sleep(0.2)

    def connect_rate(self) -> float:
        found = [result.result() for result in self.results]
        seconds: float = max(generator["connected_at"] for generator in found) - min(
            generator["began_at"] for generator in found
        )
        return sum(load.clients for load in self.loads) / seconds


def measure_reconnect(environment: Environment) -> Result:
    """100,000 idle connections on seven gateways, and their reconnects after `kill -9` of one."""
    each = -(-int(_CLIENTS * environment.scale) // _GATEWAYS)
    total = each * _GATEWAYS
    allow_files(2 * each)  # the brokers inherit the limit
    peer_rate, peer_kib = _measure_peer(environment.folder, each)
    options = StackOptions(
        environment.folder / "reconnect",
        gateways=_GATEWAYS,
        customize=partial(replace, restart_delay=_TIMEOUT_SECONDS),  # the killed gateway stays down
    )
    environment.notify(f"starting a stack with {_GATEWAYS} gateways")
    with embedded_stack(options) as stack:
        stack.wait_ready("sink")
        gateways = {address.node: stack.pid(address.node) for address in stack.mqtt}
        before = sum(map(resident_bytes, gateways.values()))
        environment.notify(f"connecting {total:,} clients")
        with _connected(environment.folder, [address.port for address in stack.mqtt], each) as fleets:
            time.sleep(_IDLE_SECONDS * environment.scale)  # the last connects' records are still being read
            kib = (sum(map(resident_bytes, gateways.values())) - before) / total / 1024
            environment.notify("killing a gateway")
            killed_at = time.monotonic()
            stack.supervisor.signal(stack.mqtt[0].node, signal.SIGKILL)
            fleets.wait_until(fleets.loads[0].connected_file(2).exists)
    found = [result.result() for result in fleets.results]
    outages = [at - killed_at for at in found[0]["reconnected_at"]]
    failed = f"{sum(generator['failed_attempts'] for generator in found):,} attempts failed in the whole run"
    alone = f"Mosquitto: one process with {each:,} clients"
    result = Result("reconnect", f"{total:,} idle connections on {_GATEWAYS} gateways")
    result.figures = [
        Figure("connects", fleets.connect_rate(), "clients/s", None, {_PEER: peer_rate}, alone),
        Figure("memory per connection, all gateways", kib, "KiB", None, {_PEER: peer_kib}),
        Figure(f"kill -9 until the first of {each:,} clients reconnects", min(outages), "s"),
        Figure("the same, p50", percentile(outages, 50), "s"),
        Figure("the same, the last client", max(outages), "s", note=failed),
        Figure(
            "other disconnects", sum(generator["disconnects"] for generator in found) - each, "", at_most(0)
        ),
    ]
    return result


def _measure_peer(folder: Path, clients: int) -> tuple[float | None, float | None]:
    """Mosquitto's connects per second and KiB per connection."""
    with mosquitto(folder) as peer:
        if peer is None:
            return None, None
        before = resident_bytes(peer.pid)
        with _connected(folder, peer.ports, clients) as fleets:
            grown = resident_bytes(peer.pid) - before
    return fleets.connect_rate(), grown / clients / 1024


@contextmanager
def _connected(folder: Path, ports: Sequence[int], each: int) -> Iterator[_Fleets]:
    """Hold `each` connections per port for the duration of the block."""
    signals = tempfile.mkdtemp(dir=folder)
    loads = [
        FleetLoad(LOOPBACK, port, each, signals, [other for other in ports[1:] if other != port])
        for port in ports
    ]
    with ThreadPoolExecutor(len(loads)) as pool:
        fleets = _Fleets(loads, [pool.submit(run, load, _TIMEOUT_SECONDS) for load in loads])
        try:
            fleets.wait_until(lambda: all(load.connected_file(1).exists() for load in loads))
            yield fleets
        finally:
            loads[0].stop_file.touch()
