"""Whether the broker slows publishers down and stays up while they offer more than it can route."""

import math
import time
from collections.abc import Sequence

from admin.stack.embedded import Stack, StackOptions, embedded_stack
from bench.environment import Environment
from bench.figures import Figure, Result, at_least, at_most
from bench.load.deliveries import DeliveriesLoad
from bench.load.overload import OverloadLoad
from bench.load.process import Measured, run
from bench.processes import tree_resident_bytes

_FACTOR = 3
_SECONDS = 120.0
_WARM_UP_SECONDS = 30.0  # at saturation, for the JIT compilers
_SATURATING_WINDOW = 500  # undelivered messages of one publisher; with few, latency would limit the rate
_TIMEOUT_SECONDS = 1_200.0
_GATEWAY_GROWTH_MIB = 64  # the default of MQTT_MAX_HELD_BYTES
_STACK_GROWTH = 0.1  # the JVMs' heaps grow in steps, up to their limits

Memory = Sequence[tuple[float, dict[str, float]]]
"""Monotonic times, each with the resident MiB of every component."""


def measure_overload(environment: Environment) -> Result:
    """Publishers offer three times what the stack can route, for two minutes."""
    environment.stop_stack()
    environment.notify("starting a stack")
    memory: list[tuple[float, dict[str, float]]] = []
    with embedded_stack(StackOptions(environment.folder / "overload", default_partitions=1)) as stack:
        stack.wait_ready("sink")
        names, (first, second) = stack.supervisor.names, stack.mqtt
        capacity = _capacity(environment, stack)
        load = OverloadLoad(
            first.host, first.port, second.port, round(_FACTOR * capacity), _SECONDS * environment.scale
        )

        def sample() -> None:
            sizes = {name: tree_resident_bytes(stack.pid(name)) / 2**20 for name in names}
            memory.append((time.monotonic(), sizes))

        environment.notify(f"offering {load.rate:,} messages a second")
        measured = run(load, _TIMEOUT_SECONDS, sample)
        restarts = sum(map(stack.restarts, names))
    half_at = (measured["began_at"] + measured["ended_at"]) / 2
    figures = [
        Figure("delivered at saturation, beforehand", capacity, "msg/s"),
        *_rates(load, measured),
        Figure(
            "from the backlog's end until latency is normal",
            measured["normal_after"],
            "s",
            at_most(15),
            note=f"normal is up to {measured['normal_latency'] * 1e3:.0f} ms; no value: not within 60 s",
        ),
        *_growth(memory, half_at, [first.node, second.node]),
        Figure("disconnected clients", measured["disconnected"], "", at_most(0)),
        Figure("restarts", restarts, "", at_most(0)),
        Figure("acknowledged but lost", measured["lost"], "", at_most(0)),
        Figure("never acknowledged", measured["unacknowledged"], "", at_most(0)),
        Figure("duplicated or out of order", measured["repeated"], "", at_most(0)),
    ]
    title = f"{_FACTOR} times the stack's rate for {load.seconds:g} s, QoS 1, 128 B"
    return Result("overload", title, figures, details={"load": measured, "resident MiB": memory})


def _capacity(environment: Environment, stack: Stack) -> float:
    """Deliveries a second in the best round, since a round with a rollover would lower the load."""
    first, second = stack.mqtt
    environment.notify("measuring what it can route")
    rates = []
    for warm_up in (_WARM_UP_SECONDS * environment.scale, *[1.0] * (environment.rounds - 1)):
        load = DeliveriesLoad(
            first.host,
            first.port,
            second.port,
            window=_SATURATING_WINDOW,
            warm_up=warm_up,
            seconds=environment.seconds,
        )
        measured = run(load, _TIMEOUT_SECONDS)
        rates.append(measured["messages"] / measured["seconds"])
    return float(max(rates))


def _rates(load: OverloadLoad, measured: Measured) -> list[Figure]:
    during, offered = measured["during"], load.rate * load.seconds
    backlog = during["acknowledged"] - during["delivered"]
    return [
        Figure("offered", load.rate, "msg/s"),
        Figure("acknowledged meanwhile", during["acknowledged"] / load.seconds, "msg/s"),
        Figure("delivered meanwhile", during["delivered"] / load.seconds, "msg/s"),
        Figure(
            "withheld because of back-pressure",
            100 * during["withheld"] / offered,
            "%",
            at_least(10),
            note="due while the publisher's window was full",
        ),
        Figure("backlog at the end", backlog, "messages", note="acknowledged, not yet delivered"),
        Figure("until the backlog is delivered", measured["drained_at"] - measured["ended_at"], "s"),
    ]


def _growth(memory: Memory, half_at: float, gateways: Sequence[str]) -> list[Figure]:
    """Bounded memory reaches its peak in the overload's first half, although the backlog keeps growing."""

    def peak(names: Sequence[str], until: float = math.inf) -> float:
        return max(sum(sizes[name] for name in names) for at, sizes in memory if at < until)

    everything = list(memory[0][1])
    groups = [(name, [name], _GATEWAY_GROWTH_MIB) for name in gateways]
    groups.append(("the stack", everything, round(_STACK_GROWTH * peak(everything, half_at))))
    return [
        Figure(
            f"growth of peak memory after the first half, {label}",
            peak(names) - peak(names, half_at),
            "MiB",
            at_most(limit),
            note=f"resident: {sum(memory[0][1][name] for name in names):,.0f} before, {peak(names):,.0f} at most",
        )
        for label, names, limit in groups
    ]
