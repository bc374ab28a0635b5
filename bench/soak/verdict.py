"""Judges a soak's samples: whether usage is flat after the warm-up, and whether every message arrived once. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass
from statistics import median

from bench.figures import Figure, Result, Target, at_least, at_most, number
from bench.soak.samples import Sample
from bench.statistics import percentile

ROLLOVER_SECONDS = 10
_ROLLOVER_SHORTFALL = 0.5
"""A busy machine stretches rollovers. With a smaller share of the planned ones, the soak was too easy."""
_FEWEST_SAMPLES = 6


@dataclass(frozen=True)
class Tolerance:
    """The growth that counts as flat: a share of the early value, or an amount if that is larger."""

    share: float
    amount: float
    unit: str = ""

    def target(self, early: float) -> Target:
        """The bound for growth from `early`."""
        return at_most(max(self.share * early, self.amount))


TOLERANCES = {
    "resident": Tolerance(0.05, 16, "MiB"),
    "threads": Tolerance(0.05, 4),
    "open files": Tolerance(0.05, 8),
    "metaspace": Tolerance(0.05, 4, "MiB"),
    "old generation": Tolerance(0.1, 16, "MiB"),
    "size": Tolerance(0.1, 1, "MiB"),
    "disk space": Tolerance(0.05, 0, "MiB"),
    "files": Tolerance(0.1, 20),
}
_COLLECTED = ("metaspace", "old generation")
"""Garbage raises these until a full collection, which may not come within the run."""


def judge(samples: Sequence[Sample]) -> Result:
    """The result of a soak so far; it needs at least one sample."""
    last = samples[-1]
    state = "" if last.is_drained else ", unfinished"
    title = f"Soak of {last.seconds / 60:.1f} minutes{state}: rollovers every {ROLLOVER_SECONDS} s, churn and traffic"
    result = Result("soak", title, [*_traffic_figures(last), *_stack_figures(samples)])
    warm = [sample for sample in samples if sample.is_warm and sample.usage]
    series = dict.fromkeys(
        (name, what) for sample in warm for name in sample.usage for what in sample.usage[name]
    )
    if len(warm) < _FEWEST_SAMPLES:
        result.figures.append(
            Figure("growth", None, "", at_most(0), note="too few samples after the warm-up")
        )
    else:
        result.figures += [_growth_figure(samples, warm, name, what) for name, what in series]
    return result


def growth(early: Sequence[float], late: Sequence[float]) -> float:
    """The least rise of the three quartiles. A leak lifts all; spikes and short-lived workers do not."""
    return min(percentile(late, percent) - percentile(early, percent) for percent in (25, 50, 75))


def _growth_figure(samples: Sequence[Sample], warm: Sequence[Sample], name: str, what: str) -> Figure:
    tolerance, title = TOLERANCES[what], f"{name}, {what}: growth"
    found = (sample.usage.get(name, {}).get(what) for sample in warm)
    # A missing process uses nothing, but a JVM that did not answer is unknown.
    values = [value or 0.0 for value in found if value is not None or what not in _COLLECTED]
    third = max(1, len(values) // 3)
    early, late = values[:third], values[-third:]
    collected = [sample.collected[name][what] for sample in samples if what in sample.collected.get(name, {})]
    target, how = tolerance.target(median(early)), ""
    if len(collected) > 1:
        early, late = collected[:1], collected[-1:]
        target, how = tolerance.target(collected[0]), " after full collections"
    note = f"{number(median(early))} to {number(median(late))}{how}, peak {number(max(values))}"
    if what in _COLLECTED and not how:
        return Figure(title, None, tolerance.unit, target, note=f"{note}, including garbage")
    return Figure(title, growth(early, late), tolerance.unit, target, note=note)


def _traffic_figures(last: Sample) -> list[Figure]:
    def count(title: str, what: str, target: Target | None = None) -> Figure:
        counts = {name: stream[what] for name, stream in last.streams.items() if stream[what]}
        note = ", ".join(f"{name} {value:,}" for name, value in counts.items())
        return Figure(title, sum(counts.values()), "", target, note=note)

    return [
        count("messages sent", "sent"),
        count("lost", "undelivered", at_most(0)) if last.is_drained else count("in transit", "undelivered"),
        count("duplicated", "duplicated", at_most(0)),
        count("resent with DUP to a QoS 1 subscriber that reconnected", "resent"),
        count("withheld by a publisher that was disconnected or too far ahead", "withheld"),
        Figure("subscription changes", last.changes, ""),
        Figure("visitors with a new client id, filter and topic", last.visits, ""),
        Figure("failed requests and lost connections", last.client_failures, "", at_most(0)),
    ]


def _stack_figures(samples: Sequence[Sample]) -> list[Figure]:
    def metric(name: str) -> list[float]:
        return [sample.router[name] for sample in samples if name in sample.router]

    generations, failures = metric("generation"), metric("query_failures_total")
    rollovers = generations[-1] - generations[0] if generations else None
    planned = samples[-1].seconds / ROLLOVER_SECONDS
    table = ", ".join(
        f"{min(values):,.0f} to {max(values):,.0f} {what}"
        for what in ("routes", "shapes")
        if (values := metric(f"table_{what}"))
    )
    restarted = max((sample.restarted for sample in samples), key=len)
    errors = [sample.error for sample in samples if sample.error]
    return [
        Figure("rollovers", rollovers, "", at_least(int(_ROLLOVER_SHORTFALL * planned)), note=table),
        Figure("failed queries of the router", max(failures, default=None), "", at_most(0)),
        Figure("restarts", len(restarted), "", at_most(0), note=", ".join(dict.fromkeys(restarted))),
        Figure("incomplete samples", len(errors), "", note=f"of {len(samples)}; the file has any reasons"),
    ]
