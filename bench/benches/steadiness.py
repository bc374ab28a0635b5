"""Whether the delivery rate holds through the router's rollovers."""

from bench.environment import Environment
from bench.figures import Figure, Result, at_least, at_most
from bench.load.process import Measured, run
from bench.load.steadiness import SteadinessLoad
from bench.statistics import best_quarter

_WARM_UP_SECONDS = 80.0
"""Includes the rollover that takes in the clients' own subscriptions."""
_SLICES = 31
"""Slices of 4 s: more than two of the router's default intervals of 60 s."""
_GOAL = 0.65
_CHANGE_SHORTFALL = 0.9
"""A phase with a smaller share of the planned changes was too easy."""


def measure_steadiness(environment: Environment) -> Result:
    """The worst 4 s at saturation against the best quarter, with constant and with changing subscriptions."""
    result = Result("steadiness", "Steadiness at saturation: clean sessions, QoS 1, slices of 4 s")
    shared, scale = environment.delivery_stack(), environment.scale
    ours, metrics = shared.broker, shared.stack.metrics["router"]
    load = SteadinessLoad(
        ours.host,
        ours.ports[0],
        ours.subscribe_port,
        metrics,
        _WARM_UP_SECONDS * scale,
        round(_SLICES * scale),
    )
    seconds = load.warm_up + 2 * load.slices * load.slice_seconds
    environment.notify(f"saturating for {seconds:.0f} s")
    measured = result.details = run(load, seconds + 300)
    shared.warm_patterns.add("clean")
    phases = {"constant subscriptions": measured["constant"], "changing subscriptions": measured["changing"]}
    for name, phase in phases.items():
        result.figures += phase_figures(name, phase)
    changes = at_least(_CHANGE_SHORTFALL * load.changes)
    result.figures += [
        Figure("mean duration of a rollover", measured["changing"]["rollover_seconds"], "s"),
        Figure("subscription changes", measured["changing"]["change_rate"], "/s", changes),
        Figure("lost or duplicated", abs(measured["missing"]), "", at_most(0)),
    ]
    return result


def phase_figures(name: str, phase: Measured) -> list[Figure]:
    """A phase's steadiness, rollovers and longest delay."""
    rates = phase["rates"]
    worst, best = min(rates), best_quarter(rates)
    note = f"msg/s: worst {worst:,.0f}, mean {sum(rates) / len(rates):,.0f}, best quarter {best:,.0f}"
    ratio = worst / best if best else 0.0
    return [
        Figure(f"{name}: worst slice against the best quarter", ratio, "×", at_least(_GOAL), note=note),
        Figure(f"{name}: rollovers", phase["rollovers"], ""),
        Figure(f"{name}: longest delay", max(phase["longest_delays"]), "s"),
    ]
