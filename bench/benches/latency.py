"""End-to-end QoS 1 latency between two gateways at a steady rate, with rollovers reported separately."""

from contextlib import nullcontext
from dataclasses import dataclass
from typing import Any

from bench.brokers import OURS, Broker
from bench.environment import BATCH_SECONDS, SMALL_TABLE, Environment
from bench.figures import Figure, Percentiles, Result, Timeline, at_most
from bench.load.latency import LatencyLoad
from bench.load.process import Measured, run
from bench.rollovers import RolloverWatch
from bench.statistics import Rollover, Sample, around, inside, median, percentile

BEFORE, AFTER = 1.5, 6.0
"""A rollover's window, in seconds around its record: from the old generation's markers until the new one catches up."""
UNTIL_IN_THE_TABLE = 1.5 * BATCH_SECONDS
"""Seconds before measuring: until the router's table has the subscription, its messages are routed in-band."""
_PEER_SECONDS = 10.0


@dataclass(frozen=True)
class LatencyRun:
    """One run's samples, split into rollovers and the time between them."""

    samples: list[Sample]
    commits: list[float]
    inside: list[float]
    rollovers: list[Rollover]
    measured: Measured

    @property
    def all(self) -> list[float]:
        """All latencies."""
        return [sample.latency for sample in self.samples]


def measuring_seconds(rollovers: int, batch_seconds: float, after: float) -> float:
    """The run length for this many rollovers, each lasting at most `after` seconds."""
    return rollovers * (batch_seconds + after) + 10.0


def run_latency(
    broker: Broker,
    seconds: float,
    watch: RolloverWatch | None = None,
    warm_up: float = 3.0,
) -> LatencyRun:
    """Run the generator on a broker; `watch` detects its rollovers, if it has any."""
    load = LatencyLoad(
        broker.host,
        broker.ports[0],
        broker.subscribe_port,
        seconds,
        broker.processes,
        warm_up=warm_up,
    )
    with watch.watching() if watch else nullcontext():
        measured = run(load, warm_up + seconds + 90)
    samples = [Sample(*sample) for sample in measured["samples"]]
    commits = watch.monotonic(measured["wall_minus_monotonic"]) if watch else []
    return LatencyRun(
        samples,
        commits,
        inside(samples, commits, BEFORE, AFTER),
        around(samples, commits, BEFORE, AFTER),
        measured,
    )


def run_peers(environment: Environment) -> dict[str, LatencyRun | None]:
    """The generator on each peer; None for one that is not installed."""
    runs: dict[str, LatencyRun | None] = {}
    for name, peer in environment.peers().items():
        if peer:
            environment.notify(f"{name} for {_PEER_SECONDS:.0f} s")
        runs[name] = run_latency(peer, _PEER_SECONDS) if peer else None
    return runs


def details(run: LatencyRun) -> dict[str, Any]:
    """A run's percentiles and counters, for the JSON report."""
    shares = (50.0, 90.0, 99.0, 99.9, 100.0)
    found: dict[str, Any] = {
        f"{name}_ms": {f"p{share:g}": percentile(values, share) * 1e3 for share in shares}
        for name, values in (("all", run.all), ("inside", run.inside))
        if values
    }
    found["rollovers_s"] = [rollover.pause for rollover in run.rollovers]
    for name in ("sent", "acknowledged", "lost", "repeated", "disordered", "latest_send", "cpu"):
        found[name] = run.measured[name]
    return found


def all_details(ours: LatencyRun, peers: dict[str, LatencyRun | None]) -> dict[str, Any]:
    """The same for ours and each peer that ran."""
    return {name: details(run) for name, run in ({OURS: ours} | peers).items() if run}


def curves(ours: LatencyRun, peers: dict[str, LatencyRun | None]) -> dict[str, list[float]]:
    """The curves of the percentile plot."""
    drawn = {f"{OURS}, all": ours.all, f"{OURS}, inside a batch": ours.inside}
    return drawn | {name: run.all for name, run in peers.items() if run}


def faults(name: str, ours: LatencyRun, peers: dict[str, LatencyRun | None], *keys: str) -> Figure:
    """How many messages had one of these faults; there should be none."""

    def count(run: LatencyRun) -> float:
        return float(sum(run.measured[key] for key in keys))

    theirs = {peer: count(run) if run else None for peer, run in peers.items()}
    return Figure(name, count(ours), "", at_most(0), theirs)


def inside_figures(
    run: LatencyRun,
    peers: dict[str, LatencyRun | None],
    routes: int,
) -> list[Figure]:
    """p50 and p99 inside a batch, with their targets in milliseconds."""
    return [
        Figure(
            f"p{share:g} inside a batch, {routes:,} routes",
            percentile(run.inside, share) * 1e3 if run.inside else None,
            "ms",
            at_most(limit),
            {name: percentile(peer.all, share) * 1e3 if peer else None for name, peer in peers.items()},
        )
        for share, limit in ((50.0, 6.0), (99.0, 25.0))
    ]


def rollover_figure(run: LatencyRun, routes: int, limit: float) -> Figure:
    """The pause at a rollover."""
    pauses = [rollover.pause for rollover in run.rollovers]
    note = (
        f"longest {max(pauses):.2f} s of {len(pauses)}" if pauses else "no rollover occurred during the run"
    )
    return Figure(
        f"pause at a rollover, {routes:,} routes",
        median(pauses) if pauses else None,
        "s",
        at_most(limit),
        {},
        note,
    )


def measure_latency(environment: Environment) -> Result:
    """End-to-end latency at 200 messages a second, over ten rollovers."""
    result = Result("latency", "Latency end to end, 200 msg/s of 256 B, QoS 1")
    broker = environment.ours()
    seconds = measuring_seconds(environment.rollovers, BATCH_SECONDS, AFTER)
    environment.notify(f"gateway 1 → gateway 2 for {seconds:.0f} s, {environment.rollovers} rollovers")
    ours = run_latency(broker, seconds, RolloverWatch(environment.stack().kafka), UNTIL_IN_THE_TABLE)
    peers = run_peers(environment)
    result.figures += inside_figures(ours, peers, SMALL_TABLE)
    result.figures += [
        rollover_figure(ours, SMALL_TABLE, 1.0),
        Figure(
            f"p99.9 over {len(ours.rollovers)} rollovers",
            percentile(ours.all, 99.9) * 1e3,
            "ms",
            at_most(100.0),
            {name: percentile(peer.all, 99.9) * 1e3 if peer else None for name, peer in peers.items()},
        ),
        faults("messages lost", ours, peers, "lost"),
        faults("messages duplicated", ours, peers, "repeated"),
        faults("messages out of order", ours, peers, "disordered"),
    ]
    result.plots = [
        Percentiles(result.title, curves(ours, peers), {50.0: 0.006, 99.0: 0.025, 99.9: 0.1}),
        Timeline(f"{result.title}, over time", ours.samples, ours.commits),
    ]
    result.details = all_details(ours, peers)
    return result
