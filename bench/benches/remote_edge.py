"""An edge at a remote site, beside a combined gateway on an equal link (I13)."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from statistics import median

import uvloop

from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from bench.brokers import broker_of
from bench.delivery_stack import deliver, warm_up
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from bench.processes import resident_bytes
from bench.relay import KafkaRelay
from bench.remote_site import connect_times, puback_times, stall
from bench.stacks import extra_gateways, stack_with_routes
from bench.statistics import percentile

_ROUND_TRIP = 0.08
_STALL_SECONDS = 30.0
_IDLE_SECONDS = 60.0
"""The longest period of a gateway's reports."""
_CONNECT_SECONDS = 10.0
_DRAIN_SECONDS = 2.0
_PUBLISHES = 30
_FOREIGN_SECONDS = 5.0
_BATCH_SECONDS = 20
_NOISE = 1.5
"""A p90 within this factor of the baseline counts as unchanged."""


@dataclass(frozen=True)
class _Site:
    address: MqttAddress
    pid: int
    relay: KafkaRelay
    measured: dict[str, float] = field(default_factory=dict)


def measure_remote_edge(environment: Environment) -> Result:
    """An edge 80 ms from Kafka: its traffic, footprint and latency, and its effect on other gateways."""
    environment.notify("starting a stack")
    with stack_with_routes(environment.folder / "remote-edge", _BATCH_SECONDS) as stack:
        stack.wait_ready("sink")  # its startup would take CPU from the measurement
        warm_up(broker_of(stack), environment.scale, ["persistent"])
        baseline = _connects_elsewhere(environment, stack)
        with _remote_site(environment, stack, "edge") as edge:
            _measure_latency(environment, stack, edge)
            _measure_stall(environment, stack, edge)
            # The combined gateway disturbs the others, so it joins only now.
            with _remote_site(environment, stack, "combined") as combined:
                _measure_latency(
                    environment, stack, combined
                )  # Meanwhile it finishes loading its partitions.
                _measure_idle(environment, [edge, combined])
                _measure_foreign_traffic(environment, stack, [edge, combined])
                _measure_stall(environment, stack, combined)
    details = {"edge": edge.measured, "combined": combined.measured}
    figures = _figures(baseline, edge.measured, combined.measured, _STALL_SECONDS * environment.scale)
    return Result("remote-edge", "An edge with an 80 ms round trip to Kafka", figures, details=details)


@contextmanager
def _remote_site(environment: Environment, stack: Stack, role: str) -> Iterator[_Site]:
    environment.notify(f"starting a remote gateway in the {role} role")
    with (
        KafkaRelay(stack.kafka, _ROUND_TRIP) as relay,
        extra_gateways(stack, [f"remote-{role}"], role, relay.bootstrap) as started,
    ):
        [(address, pid)] = started.items()
        yield _Site(address, pid, relay)


def _connects_elsewhere(environment: Environment, stack: Stack) -> list[float]:
    return uvloop.run(connect_times(stack.mqtt, _CONNECT_SECONDS * environment.scale))


def _measure_latency(environment: Environment, stack: Stack, site: _Site) -> None:
    environment.notify(f"{site.address.node}: connects and publishes")
    connects = _connects_elsewhere(environment, stack)
    pubacks = uvloop.run(puback_times(site.address, int(_PUBLISHES * environment.scale)))
    site.measured.update(connect_p90=percentile(connects, 90) * 1e3, puback=median(pubacks) / _ROUND_TRIP)


def _measure_stall(environment: Environment, stack: Stack, site: _Site) -> None:
    seconds = _STALL_SECONDS * environment.scale
    environment.notify(f"{site.address.node}: a stall of {seconds:.0f} s")
    stalled = uvloop.run(stall(site.relay, site.address, stack.mqtt[0], seconds))
    site.measured.update(
        disconnected=stalled.disconnected,
        messages=stalled.messages,
        missing=stalled.missing,
    )


def _measure_idle(environment: Environment, sites: Sequence[_Site]) -> None:
    seconds = _IDLE_SECONDS * environment.scale
    environment.notify(f"idle for {seconds:.0f} s")
    time.sleep(_DRAIN_SECONDS)
    before = [site.relay.total_bytes for site in sites]
    time.sleep(seconds)
    for site, earlier in zip(sites, before, strict=True):
        site.measured.update(
            idle_rate=(site.relay.total_bytes - earlier) / seconds,
            connections=site.relay.connections,
            memory=resident_bytes(site.pid) / 2**20,
        )


def _measure_foreign_traffic(environment: Environment, stack: Stack, sites: Sequence[_Site]) -> None:
    before, began_at = [site.relay.total_bytes for site in sites], time.monotonic()
    seconds = _FOREIGN_SECONDS * environment.scale
    messages = deliver(broker_of(stack), pattern="persistent", warm_up=0, seconds=seconds)["messages"]
    time.sleep(_DRAIN_SECONDS)
    elapsed = time.monotonic() - began_at
    for site, earlier in zip(sites, before, strict=True):
        total = site.relay.total_bytes - earlier
        above_idle = total - site.measured["idle_rate"] * elapsed
        site.measured.update(foreign=round(above_idle / messages), foreign_with_idle=total / messages)


def _figures(
    baseline: Sequence[float], edge: dict[str, float], combined: dict[str, float], stall_seconds: float
) -> list[Figure]:
    def figure(key: str, name: str, unit: str, limit: float | None, note: str = "") -> Figure:
        target = None if limit is None else at_most(limit)
        return Figure(name, edge[key], unit, target, {"combined gateway": combined[key]}, note)

    p90 = percentile(baseline, 90) * 1e3
    unchanged = f"{p90:.1f} ms without the site; the target allows {_NOISE} times that"
    foreign = f"above idle traffic, rounded; {edge['foreign_with_idle']:.2f} including it"
    return [
        figure("connect_p90", "CONNECT p90 at the other gateways", "ms", p90 * _NOISE, unchanged),
        figure("foreign", "link traffic per persistent message between other gateways", "B", 0, foreign),
        figure("idle_rate", "idle traffic", "B/s", 1_000, "TCP payload in both directions, without TLS"),
        figure("connections", "Kafka connections, idle", "", 8),
        figure("memory", "resident memory, idle", "MiB", 80),
        figure("puback", "PUBLISH QoS 1 to PUBACK, median", "round trips", 1.3),
        figure("disconnected", f"clients disconnected by a {stall_seconds:.0f} s stall", "", 0, "of 2"),
        figure("missing", "messages missing after it", "", 0, f"of {edge['messages']:,.0f}"),
    ]
