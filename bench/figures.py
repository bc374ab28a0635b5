"""Benchmark results, with their targets and the peers' values. Plain data, no I/O."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True)
class Target:
    """An upper or lower bound for a figure."""

    limit: float
    at_most: bool
    """Whether smaller is better."""

    def is_met(self, value: float) -> bool:
        """Whether a value is within the bound."""
        return value <= self.limit if self.at_most else value >= self.limit

    @property
    def text(self) -> str:
        """As `≤ 6` or `≥ 40,000`."""
        return f"{'≤' if self.at_most else '≥'} {number(self.limit)}"


def at_most(limit: float) -> Target:
    """A target where smaller is better."""
    return Target(limit, at_most=True)


def at_least(limit: float) -> Target:
    """A target where larger is better."""
    return Target(limit, at_most=False)


@dataclass(frozen=True)
class Figure:
    """One measured number."""

    name: str
    value: float | None
    """None: it could not be measured; `note` says why."""
    unit: str
    target: Target | None = None
    peers: Mapping[str, float | None] = field(default_factory=dict)
    """The same at each peer, in this run; None where the peer is not installed."""
    note: str = ""
    """How it was measured, if that is not obvious."""
    rounds: Mapping[str, Sequence[float]] = field(default_factory=dict)
    """By broker, the values of the alternating rounds of which this figure is the median."""

    @property
    def is_met(self) -> bool | None:
        """Whether the target is met; None where there is none, or nothing was measured."""
        return None if self.target is None or self.value is None else self.target.is_met(self.value)

    def ratio(self, peer: str) -> float | None:
        """Our value divided by the peer's; None if either is missing or negative, or the peer's is zero."""
        theirs = self.peers.get(peer)
        if self.value is None or theirs is None or theirs <= 0 or self.value < 0:
            return None
        return self.value / theirs


@dataclass(frozen=True)
class Rounds:
    """A plot of figures with one unit: a bar for each broker's median, and a dot for each of its rounds."""

    title: str
    figures: Sequence[Figure]


@dataclass
class Result:
    """The result of one benchmark."""

    bench: str
    title: str
    figures: list[Figure] = field(default_factory=list)
    plots: list[Rounds] = field(default_factory=list)
    details: dict[str, Any] = field(default_factory=dict)
    """Supporting data for the JSON report."""
    seconds: float = 0.0
    """How long the bench took."""


def number(value: float) -> str:
    """Format a number with about three significant digits and thousands separators."""
    if value == 0:
        return "0"
    size = abs(value)
    if size >= 100:
        return f"{value:,.0f}"
    return f"{value:.1f}" if size >= 10 else f"{value:.2f}"
